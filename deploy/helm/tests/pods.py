"""Takes the kubelet's place: runs a pod's command as a local process, with its environment and volumes.

Mount paths move into a temporary directory, and each node's listeners move to ports on loopback.
"""

import base64
import json
import os
import re
import ssl
from collections import defaultdict
from contextlib import ExitStack, closing
from http.client import HTTPConnection, HTTPSConnection
from pathlib import Path
from tempfile import TemporaryDirectory, mkdtemp
from typing import Any

from control_plane import ControlPlane
from processes import TIMEOUT_SECONDS, Server, reserve_port

BINARY = Path(os.environ["FLASHSALE"]).resolve()
OLD_BINARY = Path(os.environ.get("FLASHSALE_OLD", BINARY)).resolve()
OLD_IMAGES = ["flashsale:0.7.0"]


class Pods:
    def __init__(self, cleanup: ExitStack, kubernetes: ControlPlane) -> None:
        self.cleanup = cleanup
        self.kubernetes = kubernetes
        self.directory = Path(cleanup.enter_context(TemporaryDirectory()))
        self.ca = self.directory / "tls/ca.crt"
        self.local_ports: dict[str, int] = defaultdict(lambda: reserve_port(cleanup))
        self.specs: dict[str, Any] = {}
        self.roots: dict[str, Path] = {}
        self.servers: dict[str, Server] = {}

    def start(self, *names: str) -> None:
        for name in names:
            self.start_pod(name)

    def start_pod(self, name: str) -> None:
        self.kubernetes.controllers.wait_until(lambda: self.kubernetes.get("pod", name))
        pod = self.kubernetes.get("pod", name)
        self.specs[name] = pod["spec"]
        [container] = pod["spec"]["containers"]
        root = Path(mkdtemp(prefix=name, dir=self.directory))
        self.roots[name] = root
        (root / "flashsale").symlink_to(OLD_BINARY if container["image"] in OLD_IMAGES else BINARY)
        volumes = {volume["name"]: volume for volume in pod["spec"]["volumes"]}
        for mount in container["volumeMounts"]:
            self.mount(volumes[mount["name"]], root, root / mount["mountPath"].lstrip("/"))

        # All nodes share this machine.
        env = {
            "PATH": f"{root}:{os.defpath}",
            # The root file system is read-only, so this directory exists only if it is mounted.
            "TMPDIR": f"{root}/tmp",
            "FLASHSALE__STORAGE__PREFAULT_BYTES": "0",
            "FLASHSALE__LIMITS__THREADS": "1",
            "FLASHSALE__LIMITS__DRAIN_NOTICE": "0s",
        }
        fields = {f"metadata.labels['{key}']": value for key, value in pod["metadata"]["labels"].items()}
        for variable in container["env"]:
            env[variable["name"]] = variable.get("value") or fields[variable["valueFrom"]["fieldRef"]["fieldPath"]]
        command = [self.localize(word, root) for word in container["command"] + container["args"]]
        self.servers[name] = Server(self.cleanup, command, env, root / "log")

    def mount(self, volume: Any, root: Path, path: Path) -> None:
        path.parent.mkdir(parents=True, exist_ok=True)
        if "persistentVolumeClaim" in volume:
            claim = self.kubernetes.get("pvc", volume["persistentVolumeClaim"]["claimName"])
            disk = self.directory / claim["metadata"]["uid"]
            disk.mkdir(exist_ok=True)
            path.symlink_to(disk)
            return
        path.mkdir()
        if "secret" in volume:
            for key, value in self.kubernetes.get("secret", volume["secret"]["secretName"])["data"].items():
                (path / key).write_bytes(base64.b64decode(value))
                (path / key).chmod(volume["secret"]["defaultMode"])
        elif "emptyDir" not in volume:
            for key, value in self.kubernetes.get("configmap", volume["configMap"]["name"])["data"].items():
                (path / key).write_text(self.localize(value, root))

    def localize(self, text: str, root: Path) -> str:
        text = re.sub(r"/etc/|/var/", lambda match: f"{root}{match[0]}", text)
        listener = r'listen = "0\.0\.0\.0:(\d+)", advertise = "([\w.-]+:\1)"'
        text = re.sub(listener, lambda match: f'listen = "127.0.0.1:{self.local_ports[match[2]]}"', text)
        assert "0.0.0.0" not in text, f"a listener does not advertise its own port: {text}"
        return text

    def address(self, name: str, port_name: str) -> str:
        """Finds the listener by the DNS name and the port that Kubernetes gives the pod."""
        spec = self.specs[name]
        [port] = [port["containerPort"] for port in spec["containers"][0]["ports"] if port["name"] == port_name]
        in_cluster = f"{spec['hostname']}.{spec['subdomain']}:{port}"
        assert in_cluster in self.local_ports, f"no node advertises {in_cluster}"
        return f"127.0.0.1:{self.local_ports[in_cluster]}"

    def probe(self, name: str) -> Any:
        return self.specs[name]["containers"][0]["readinessProbe"]["httpGet"]

    def request(
        self, name: str, port_name: str, path: str, headers: dict[str, str] | None = None, body: object = None
    ) -> tuple[int, str]:
        address = self.address(name, port_name)
        connection: HTTPConnection
        if self.probe(name)["scheme"] == "HTTPS":
            context = ssl.create_default_context(cafile=self.ca)
            connection = HTTPSConnection(address, timeout=TIMEOUT_SECONDS, context=context)
        else:
            connection = HTTPConnection(address, timeout=TIMEOUT_SECONDS)
        with closing(connection):
            connection.request("POST" if body else "GET", path, json.dumps(body) if body else None, headers or {})
            response = connection.getresponse()
            return response.status, response.read().decode(errors="replace")

    def wait_for(self, name: str, probe_name: str) -> None:
        probe = self.specs[name]["containers"][0][probe_name]["httpGet"]
        self.servers[name].wait_until(lambda: self.request(name, probe["port"], probe["path"])[0] == 200)

    def wait_until_ready(self) -> None:
        for name in self.servers:
            self.wait_for(name, "readinessProbe")

    def recreate(self, name: str) -> None:
        assert self.servers[name].stop() == 0, self.servers[name].log.read_text()
        self.kubernetes.kubectl("delete", "pod", name)
        self.start(name)
