"""The procedures of deploy/README.md, with a control plane and real nodes."""

import base64
import json
import re
import socket
import ssl
import tomllib
import unittest
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from control_plane import ControlPlane
from kubelet import Kubelet
from pods import BINARY, OLD_BINARY, OLD_IMAGES, Pods
from processes import CommandError, run

DEPLOY = Path(__file__).parents[2]
CHART = DEPLOY / "helm/flashsale"
LATEST_RELEASE = "12d7e4cb"
STORAGE = ["flashsale-1", "flashsale-2", "flashsale-3"]
GATEWAY = "flashsale-gateway-1"


class ClusterTest(unittest.TestCase):
    kubernetes: ControlPlane

    @classmethod
    def setUpClass(cls) -> None:
        cls.kubernetes = ControlPlane(cls.enterClassContext(ExitStack()))
        cls.kubernetes.define_kind("ServiceMonitor", "servicemonitors.monitoring.coreos.com")
        cls.kubernetes.define_kind("PrometheusRule", "prometheusrules.monitoring.coreos.com")
        cls.kubernetes.define_kind("HTTPRoute", "httproutes.gateway.networking.k8s.io")
        cls.kubernetes.define_kind("BackendTLSPolicy", "backendtlspolicies.gateway.networking.k8s.io")
        cls.kubernetes.define_kind("BackendTrafficPolicy", "backendtrafficpolicies.gateway.envoyproxy.io", "v1alpha1")

    def setUp(self) -> None:
        self.pods = Pods(self.enterContext(ExitStack()), self.kubernetes)
        self.orders: list[str] = []

    def test_all_features(self) -> None:
        self.kubernetes.enter_namespace("features")
        self.follow(self.helm("install", f"--values={DEPLOY}/helm/tests/all-features.yaml"))
        self.open_shop(*STORAGE, GATEWAY)
        config = tomllib.loads((self.pods.directory / "rendered.toml").read_text())
        self.assertEqual(config["storage"]["prefault_bytes"], 256 * 2**20)
        self.assertEqual([node.get("zone") or node["role"] for node in config["node"]], ["a", "b", "c", "gateway"])
        self.check_ingress()
        self.check_http_route()
        self.check_network_policies()
        self.check_monitoring()
        self.check_workbook_export()

        claims = self.identities("pvc")
        self.kubernetes.helm("uninstall", "flashsale", "--cascade=foreground")
        self.kubernetes.controllers.wait_until(lambda: not self.identities("pods"))
        self.assertEqual(self.identities("pvc"), claims)

    def test_grow_replace_and_shrink(self) -> None:
        self.kubernetes.enter_namespace("scaling")
        self.follow(self.helm("install", "--set=storage.count=1,config.cluster.replicas=1,config.tls.http=false"))
        self.open_shop("flashsale-1")
        self.sell("flashsale-1", "http")

        self.change("storage.count=4,gateways.count=1,config.cluster.replicas=3,config.cluster.bootstrap=false")
        new = {2: "flashsale-2", 3: "flashsale-3", 4: "flashsale-4", 1001: GATEWAY}
        self.pods.start(*new.values())
        self.cli("cluster", "add-node", "--replicas=3", *(f"{node}={self.peer(pod)}" for node, pod in new.items()))
        self.pods.wait_until_ready()

        self.change("storage.ids.2=12")
        self.kubernetes.kubectl("delete", "pvc", "data-flashsale-2", "--wait=false")
        self.pods.recreate("flashsale-2")
        self.cli("cluster", "replace", "--old=2", "--new=12", "--peer", self.peer("flashsale-2"))

        with self.assertRaisesRegex(CommandError, "from 4 to 1 can stop a quorum"):
            self.change("storage.count=1,config.cluster.replicas=1")
        self.cli("cluster", "remove-node", "4")
        self.change("storage.count=3")
        self.pods.servers.pop("flashsale-4").stop()
        self.assertCountEqual(self.identities("pods"), [*STORAGE, GATEWAY])
        self.sell(GATEWAY, "http")

    def test_deleted_claim_heals(self) -> None:
        self.kubernetes.enter_namespace("healing")
        self.follow(self.helm("install", "--set=config.cluster.auto_heal=true"))
        self.open_shop(*STORAGE)
        self.sell("flashsale-2", "https")
        self.change("config.cluster.bootstrap=false")

        claim = self.identities("pvc")["data-flashsale-2"]
        self.kubernetes.kubectl("delete", "pvc", "data-flashsale-2", "--wait=false")
        self.pods.recreate("flashsale-2")
        self.assertNotEqual(self.identities("pvc")["data-flashsale-2"], claim)

        self.pods.servers["flashsale-2"].wait_until(lambda: "finish_healing" in self.cli("activity", "--json"))
        self.cli("cluster", "can-stop", "1", "--strict", "--within=1m")
        self.sell("flashsale-2", "https")

    def test_roll(self) -> None:
        self.kubernetes.enter_namespace("rolling")
        self.follow(self.helm("install", "--set=gateways.count=1"))
        self.open_shop(*STORAGE, GATEWAY)
        self.sell("flashsale-1", "https")
        kubelet = Kubelet(self.pods)

        def roll(timeout: int, status: int, recreated: list[str]) -> str:
            kubelet.recreated.clear()
            env = {"FLASHSALE_TOKEN": self.token("admin"), "FLASHSALE_CA": str(self.pods.ca)}
            result = kubelet.run(DEPLOY / "helm/roll", f"--timeout={timeout}", env=env)
            self.assertEqual([result.returncode, kubelet.recreated], [status, recreated], result.stdout)
            return result.stdout

        # The printed commands would notice the mistake, so they are skipped.
        self.helm("upgrade", "--reuse-values", "--set=config.cluster.misspelled=true")
        self.assertIn("flashsale-1 is not ready", roll(10, 1, ["flashsale-1"]))
        self.assertIn("node 1 is not reachable", roll(5, 1, []))
        self.kubernetes.helm("rollback", "flashsale")
        roll(120, 0, ["flashsale-1"])

        self.change("image.tag=next")
        roll(120, 0, [*STORAGE, GATEWAY])
        roll(120, 0, [])
        self.assertEqual({spec["containers"][0]["image"] for spec in self.pods.specs.values()}, {"flashsale:next"})
        self.sell(GATEWAY, "https")

    def test_name_and_shards_cannot_change(self) -> None:
        self.kubernetes.enter_namespace("immutable")
        self.helm("install", "--set=config.cluster.shards=12")
        with self.assertRaisesRegex(CommandError, "has shards = 12"):
            self.helm("upgrade", "--set=config.cluster.bootstrap=false")
        with self.assertRaisesRegex(CommandError, 'has name = "flashsale"'):
            self.change("config.cluster.name=shop")
        self.kubernetes.kubectl("delete", "configmap", "flashsale")
        self.change("config.cluster.name=shop")

    def test_notes_after_failed_install(self) -> None:
        self.kubernetes.enter_namespace("retry")
        with self.assertRaisesRegex(CommandError, "memory limit"):
            self.helm("install", "--set=storage.resources.requests.memory=8Gi")
        self.follow(self.helm("upgrade", "--install", "--reset-values"))
        self.assertTrue(self.token("admin"))
        certificate = self.pods.directory / "tls/node-1.crt"
        for name in ["flashsale", "flashsale.retry", "flashsale.retry.svc", "flashsale.retry.svc.cluster.local"]:
            run("openssl", "verify", "-CAfile", self.pods.ca, "-verify_hostname", name, certificate)

    def test_restore(self) -> None:
        self.kubernetes.enter_namespace("lost")
        one_node = "--set=storage.count=1,config.cluster.replicas=1"
        self.follow(self.helm("install", one_node))
        self.open_shop("flashsale-1")
        self.sell("flashsale-1", "https")
        backup = self.pods.directory / "backup"
        self.cli("backup", f"--out={backup}")
        self.pods.servers["flashsale-1"].stop()

        self.kubernetes.enter_namespace("restored")
        self.pods = Pods(self.pods.cleanup, self.kubernetes)
        self.follow(self.helm("install", one_node, "--set=maintenance=true,config.cluster.name=restored"))
        self.pods.start("flashsale-1")
        self.assertFalse({"startupProbe", "livenessProbe"} & self.pods.specs["flashsale-1"]["containers"][0].keys())
        config = self.pods.roots["flashsale-1"] / "etc/flashsale/cluster/cluster.toml"
        run(BINARY, "restore", "--from", backup, "--config", config, "--node=1", "--no-paused", env={})
        self.change("maintenance=false")
        self.pods.recreate("flashsale-1")
        self.sell("flashsale-1", "https")

    def test_upgrade_latest_manifests(self) -> None:
        self.kubernetes.enter_namespace("latest-manifests")
        before = self.start_manifests(LATEST_RELEASE)
        self.kubernetes.kubectl("apply", "--kustomize", DEPLOY / "kubernetes")
        self.finish_upgrade(before)

    def test_upgrade_latest_chart(self) -> None:
        self.kubernetes.enter_namespace("latest-chart")
        self.upgrade_chart(LATEST_RELEASE)

    def upgrade_chart(self, release: str) -> None:
        chart = self.extract(f"{release}:deploy") / "helm/flashsale"
        self.follow(self.kubernetes.helm("install", "flashsale", chart))
        before = self.sell_before_upgrade()
        self.helm("upgrade", "--reuse-values")
        self.finish_upgrade(before)

    def test_upgrade_to_helm(self) -> None:
        self.kubernetes.enter_namespace("adoption")
        before = self.start_manifests(LATEST_RELEASE)
        self.helm("install", "--take-ownership", "--server-side=false")
        self.helm("upgrade", "--set=config.cluster.bootstrap=false,storage.resources.limits.memory=4Gi")
        self.kubernetes.helm("rollback", "flashsale")
        self.finish_upgrade(before)

    def check_ingress(self) -> None:
        [rule] = self.kubernetes.get("ingress", "flashsale")["spec"]["rules"]
        [route] = rule["http"]["paths"]
        backend = route["backend"]["service"]
        service = self.kubernetes.get("service", backend["name"])["spec"]
        self.assertEqual(self.select("pods", service["selector"]), [GATEWAY])
        self.assertEqual(service["externalTrafficPolicy"], "Local")
        [service_port] = service["ports"]
        self.assertEqual(service_port["name"], backend["port"]["name"])
        port = service_port["targetPort"]
        self.sell(GATEWAY, port)

        admin = {"Authorization": f"Bearer {self.token('admin')}"}
        for path in ["/metrics", "/console", "/v1/cluster"]:
            self.assertEqual(self.pods.request(GATEWAY, "operators", path, admin)[0], 200, path)
            self.assertEqual(self.pods.request(GATEWAY, port, path, admin)[0], 404, path)

        # Each client may send one request.
        for client, is_limited in [("192.0.2.1", False), ("192.0.2.2", False), ("192.0.2.3, 192.0.2.1", True)]:
            status, _ = self.pods.request(GATEWAY, port, "/v1/products/shoe", {"X-Forwarded-For": client})
            self.assertEqual(status == 429, is_limited, client)

    def check_http_route(self) -> None:
        [rule] = self.kubernetes.get("httproute", "flashsale")["spec"]["rules"]
        [backend] = rule["backendRefs"]
        [port] = self.kubernetes.get("service", backend["name"])["spec"]["ports"]
        self.assertEqual([port["port"], port["targetPort"]], [backend["port"], "https"])
        self.assertEqual(rule["timeouts"], {"request": "0s"})

        [target] = self.kubernetes.get("backendtrafficpolicy", "flashsale")["spec"]["targetRefs"]
        self.assertEqual(self.kubernetes.get(target["kind"], target["name"])["spec"]["rules"], [rule])

        policy = self.kubernetes.get("backendtlspolicy", "flashsale")["spec"]
        self.assertEqual([target["name"] for target in policy["targetRefs"]], [backend["name"]])
        [ca] = policy["validation"]["caCertificateRefs"]
        context = ssl.create_default_context(cadata=self.kubernetes.get(ca["kind"], ca["name"])["data"]["ca.crt"])

        host, _, number = self.pods.address(GATEWAY, port["targetPort"]).partition(":")
        with context.wrap_socket(socket.socket(), server_hostname=policy["validation"]["hostname"]) as connection:
            connection.connect((host, int(number)))
            self.assertTrue(connection.getpeercert())

    def check_network_policies(self) -> None:
        prometheus = {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "monitoring"}}}
        for name, pods in [("flashsale", STORAGE), ("flashsale-gateway", [GATEWAY])]:
            policy = self.kubernetes.get("networkpolicy", name)["spec"]
            self.assertEqual(self.select("pods", policy["podSelector"]["matchLabels"]), pods)
            self.assertEqual([rule["ports"][0]["port"] for rule in policy["ingress"]], ["https", "operators", "peers"])
            _, operators, peers = policy["ingress"]
            self.assertEqual(operators["from"], [prometheus])
            allowed = [self.select("pods", source["podSelector"]["matchLabels"]) for source in peers["from"]]
            self.assertEqual(allowed, [STORAGE, [GATEWAY]])

    def check_monitoring(self) -> None:
        monitor = self.kubernetes.get("servicemonitor", "flashsale")["spec"]
        [endpoint] = monitor["endpoints"]
        scraped = []
        for name in self.select("services", monitor["selector"]["matchLabels"]):
            service = self.kubernetes.get("service", name)["spec"]
            [port] = [port["targetPort"] for port in service["ports"] if port["name"] == endpoint["port"]]
            for pod in self.select("pods", service["selector"]):
                self.assertEqual(self.pods.specs[pod]["subdomain"], name)
                self.assertIn("flashsale_node_info", self.pods.request(pod, port, endpoint["path"])[1])
                scraped.append(pod)
        self.assertCountEqual(scraped, [*STORAGE, GATEWAY])
        certificates = self.pods.directory.glob("tls/node-*.crt")
        server_name = endpoint["tlsConfig"]["serverName"]
        run("openssl", "verify", "-CAfile", self.pods.ca, "-verify_hostname", server_name, *certificates)

        *shared, _ = self.kubernetes.get("prometheusrule", "flashsale")["spec"]["groups"]
        alerts = [rule["alert"] for group in shared for rule in group["rules"]]
        self.assertEqual(alerts, re.findall(r"- alert: (\w+)", (DEPLOY / "prometheus/alerts.yml").read_text()))
        dashboard = self.kubernetes.get("configmap", "flashsale-dashboard")["data"]["flashsale.json"]
        self.assertEqual(json.loads(dashboard), json.loads((DEPLOY / "grafana/flashsale.json").read_text()))

    def check_workbook_export(self) -> None:
        admin = {"Authorization": f"Bearer {self.token('admin')}"}
        status, workbook = self.pods.request("flashsale-1", "operators", "/v1/orders/export?format=xlsx", admin)
        self.assertEqual(status, 200, workbook)
        self.assertIn("xl/workbook.xml", workbook)

    def extract(self, tree: str) -> Path:
        directory = self.pods.directory
        run("git", "archive", "--output", directory / "old.tar", tree, cwd=DEPLOY.parent)
        run("tar", "--extract", "--file=old.tar", cwd=directory)
        return directory

    def start_manifests(self, release: str) -> dict[str, str]:
        directory = self.extract(f"{release}:deploy/kubernetes")
        run(OLD_BINARY, "certs", "--config=cluster.toml", "--out=tls", cwd=directory)
        files = [f"--from-file={file}" for file in [self.pods.ca, *directory.glob("tls/node-*")]]
        self.kubernetes.kubectl("create", "secret", "generic", "flashsale-tls", *files)
        tokens = [f"--from-literal={role}={role}-0123456789abcdef" for role in ["admin", "service"]]
        self.kubernetes.kubectl("create", "secret", "generic", "flashsale-tokens", *tokens)
        self.kubernetes.kubectl("apply", "--kustomize", directory)
        return self.sell_before_upgrade()

    def sell_before_upgrade(self) -> dict[str, str]:
        self.open_shop(*STORAGE)
        self.sell("flashsale-1", "https")
        return self.identities("pods,pvc,statefulsets")

    def finish_upgrade(self, before: dict[str, str]) -> None:
        self.kubernetes.wait_for_statefulsets()
        self.assertEqual(self.identities("pods,pvc,statefulsets"), before)
        services = self.kubernetes.get("services")["items"]
        self.assertEqual([self.select("pods", service["spec"]["selector"]) for service in services], [STORAGE] * 3)
        self.assertTrue(self.kubernetes.get("service", "flashsale-gates")["spec"]["publishNotReadyAddresses"])
        claims = self.identities("pvc")
        for pod in STORAGE:
            self.pods.recreate(pod)
            self.assertNotIn(self.pods.specs[pod]["containers"][0]["image"], OLD_IMAGES)
            self.sell(pod, "https")
        self.assertEqual(self.identities("pvc"), claims)

    def helm(self, verb: str, *options: str) -> str:
        notes = self.kubernetes.helm(verb, "flashsale", CHART, *options)
        self.kubernetes.wait_for_statefulsets()
        return notes

    def change(self, values: str) -> None:
        self.follow(self.helm("upgrade", "--reuse-values", "--set", values))

    def follow(self, notes: str) -> None:
        """Runs the commands that Helm printed for creating the Secrets."""
        blocks = [block for block in notes.split("\n\n") if "create secret" in block]
        script = "\n".join(['flashsale() { "$FLASHSALE" "$@"; }', *blocks])
        run("sh", "-ec", script, env=self.kubernetes.env | {"FLASHSALE": str(BINARY)}, cwd=self.pods.directory)
        self.assertNotIn("ca.key", self.kubernetes.get("secret", "flashsale-tls")["data"])

    def identities(self, kinds: str) -> dict[str, str]:
        return {item["metadata"]["name"]: item["metadata"]["uid"] for item in self.kubernetes.get(kinds)["items"]}

    def select(self, kind: str, labels: dict[str, str]) -> list[str]:
        selector = ",".join(f"{key}={value}" for key, value in labels.items())
        return [item["metadata"]["name"] for item in self.kubernetes.get(kind, "--selector", selector)["items"]]

    def token(self, role: str) -> str:
        return base64.b64decode(self.kubernetes.get("secret", "flashsale-tokens")["data"][role]).decode()

    def peer(self, pod: str) -> str:
        self.pods.wait_for(pod, "startupProbe")
        return self.pods.address(pod, "peers")

    def cli(self, *arguments: str) -> str:
        scheme = self.pods.probe("flashsale-1")["scheme"].lower()
        url = f"{scheme}://{self.pods.address('flashsale-1', 'operators')}"
        env = {"FLASHSALE_URL": url, "FLASHSALE_TOKEN": self.token("admin"), "FLASHSALE_CA": str(self.pods.ca)}
        return run(BINARY, *arguments, env=env)

    def open_shop(self, *pods: str) -> None:
        self.pods.start(*pods)
        self.pods.wait_until_ready()
        product = ["--name=Shoe", "--price=100", "--currency=usd", "--stock=9", "--payment=external"]
        self.cli("product", "put", "shoe", *product)

    def sell(self, pod: str, port: str) -> None:
        """Sells a unit, and checks that the cluster still has every earlier order."""
        self.pods.wait_until_ready()
        buyer = f"buyer-{len(self.orders)}"
        headers = {"Authorization": f"Bearer {self.token('service')}", "Content-Type": "application/json"}

        def post(path: str, body: object) -> Any:
            request = (pod, port, path, headers | {"Buyer-Id": buyer, "Idempotency-Key": buyer + path}, body)
            # A client retries while a shard changes its leader.
            responses = []

            def is_decided() -> bool:
                responses.append(self.pods.request(*request))
                return responses[-1][0] not in (503, 504)

            self.pods.servers[pod].wait_until(is_decided)
            status, text = responses[-1]
            self.assertIn(status, (200, 201), text)
            return json.loads(text)

        hold = post("/v1/products/shoe/reservations", {"quantity": 1})
        payment = {"payment_reference": buyer, "amount": 100, "currency": "usd"}
        self.orders.append(post(f"/v1/reservations/{hold['id']}/confirm", payment)["order_id"])
        for order in self.orders:
            self.assertIn("confirmed", self.cli("order", "show", order))
        self.cli("audit")
