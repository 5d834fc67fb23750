"""A Kubernetes control plane on loopback. It creates pods and volume claims, but does not schedule or run them."""

import json
import os
import secrets
from contextlib import ExitStack
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from processes import Server, reserve_port, run

CONTROLLERS = "statefulset,serviceaccount,pvc-protection,garbagecollector"


class ControlPlane:
    def __init__(self, cleanup: ExitStack, controllers: str = CONTROLLERS) -> None:
        self.cleanup = cleanup
        self.directory = Path(cleanup.enter_context(TemporaryDirectory()))
        self.kubeconfig = self.directory / "kubeconfig"
        # No other variable is inherited, so the tools cannot find another cluster.
        self.env = {"PATH": os.environ["PATH"], "HOME": str(self.directory), "KUBECONFIG": str(self.kubeconfig)}
        self.start_api_server(self.start_etcd())
        self.controllers = self.start(
            "kube-controller-manager",
            f"--kubeconfig={self.kubeconfig}",
            f"--controllers={controllers}",
            "--leader-elect=false",
            "--secure-port=0",
        )

    def start(self, *command: str) -> Server:
        return Server(self.cleanup, command, self.env, self.directory / f"{command[0]}.log")

    def start_etcd(self) -> str:
        url = f"http://127.0.0.1:{reserve_port(self.cleanup)}"
        etcd = self.start(
            "etcd",
            f"--data-dir={self.directory}/etcd",
            f"--listen-client-urls={url}",
            f"--advertise-client-urls={url}",
            "--listen-peer-urls=http://127.0.0.1:0",
        )
        etcd.wait_until(lambda: run("etcdctl", "--endpoints", url, "endpoint", "status", env=self.env))
        return url

    def start_api_server(self, etcd_url: str) -> None:
        port = reserve_port(self.cleanup)
        token = secrets.token_hex()
        (self.directory / "tokens.csv").write_text(f"{token},test,test,system:masters\n")
        key = self.directory / "accounts.key"
        run("openssl", "genrsa", "-out", key, "2048")
        cluster = {"server": f"https://127.0.0.1:{port}", "certificate-authority": "apiserver.crt"}
        kubeconfig = {
            "clusters": [{"name": "test", "cluster": cluster}],
            "users": [{"name": "test", "user": {"token": token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
            "current-context": "test",
        }
        self.kubeconfig.write_text(json.dumps(kubeconfig))
        server = self.start(
            "kube-apiserver",
            f"--etcd-servers={etcd_url}",
            "--bind-address=127.0.0.1",
            "--advertise-address=127.0.0.1",
            "--endpoint-reconciler-type=none",
            f"--secure-port={port}",
            f"--cert-dir={self.directory}",
            f"--token-auth-file={self.directory}/tokens.csv",
            "--authorization-mode=RBAC",
            "--service-account-issuer=test",
            f"--service-account-key-file={key}",
            f"--service-account-signing-key-file={key}",
        )
        server.wait_until(lambda: self.kubectl("get", "--raw=/readyz"))

    def kubectl(self, *arguments: str | Path, stdin: str = "") -> str:
        return run("kubectl", "--kubeconfig", self.kubeconfig, *arguments, env=self.env, stdin=stdin)

    def helm(self, *arguments: str | Path) -> str:
        return run("helm", "--kubeconfig", self.kubeconfig, *arguments, env=self.env)

    def get(self, *arguments: str) -> Any:
        return json.loads(self.kubectl("get", "--output=json", *arguments))

    def enter_namespace(self, name: str) -> None:
        self.kubectl("create", "namespace", name)
        self.kubectl("label", "namespace", name, "pod-security.kubernetes.io/enforce=restricted")
        self.kubectl("config", "set-context", "--current", "--namespace", name)
        self.controllers.wait_until(lambda: self.get("serviceaccount", "default"))

    def wait_for_statefulsets(self) -> None:
        def is_current(statefulset: Any) -> bool:
            status = statefulset["status"]
            observed = status.get("observedGeneration") == statefulset["metadata"]["generation"]
            return bool(observed and status["replicas"] == statefulset["spec"]["replicas"])

        self.controllers.wait_until(lambda: all(map(is_current, self.get("statefulsets")["items"])))

    def define_kind(self, kind: str, name: str, version: str = "v1") -> None:
        """Defines a custom resource, without validation of its fields."""
        plural, _, group = name.partition(".")
        schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
        definition = {
            "apiVersion": "apiextensions.k8s.io/v1",
            "kind": "CustomResourceDefinition",
            "metadata": {"name": name, "annotations": {"api-approved.kubernetes.io": "unapproved"}},
            "spec": {
                "group": group,
                "scope": "Namespaced",
                "names": {"kind": kind, "plural": plural},
                "versions": [{"name": version, "served": True, "storage": True, "schema": schema}],
            },
        }
        self.kubectl("create", "--filename=-", stdin=json.dumps(definition))
        self.controllers.wait_until(lambda: self.get(name))
