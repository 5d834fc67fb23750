"""The chart on a kubelet."""

import json
import re
import time
import unittest
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

from cluster import has_newest_rules, votes
from control_plane import ControlPlane
from docker_engine import start_docker
from guides import CURRENT, PREVIOUS, Shell, Version
from processes import CommandError, Server, run, wait_until
from sale import Sale
from worker import NODE, Worker

PODS = {"flashsale-1", "flashsale-2", "flashsale-3"}
SHARDS = 12
# All pods share one small host.
ONE_HOST = "storage: {requireSeparateHosts: false, resources: {requests: {cpu: 100m, memory: 128Mi}}}\n"
# A pod changes its readiness after at most two probes, which are 2 s apart.
READINESS_SECONDS = 8


class KubernetesTest(unittest.TestCase):
    kubernetes: ControlPlane
    worker: Worker

    @classmethod
    def setUpClass(cls) -> None:
        cleanup = cls.enterClassContext(ExitStack())
        start_docker(cleanup)
        cls.kubernetes = ControlPlane(cleanup, controllers="*")
        cls.worker = Worker(cls.kubernetes)

        for version in (PREVIOUS, CURRENT):
            builder = Shell(cleanup)
            builder.check_out(version)
            builder.run(version.code("Kubernetes", "docker build").replace("VERSION", version.number))
            cls.worker.load_image(f"registry.example.net/flashsale:{version.number}")

    def setUp(self) -> None:
        self.cleanup = self.enterContext(ExitStack())
        self.operator = Shell(self.cleanup, {"KUBECONFIG": str(self.kubernetes.kubeconfig)})
        self.worker.add_volumes(4)

    def test_upgrade_and_rollback(self) -> None:
        sale = self.install(PREVIOUS)
        upgrade, roll = CURRENT.code("Update the image or configuration", "helm upgrade").splitlines()

        # The data stays readable for the older image while a node still runs it.
        self.operator.check_out(CURRENT)
        self.operator.run(upgrade)
        self.operator.run("flashsale cluster can-stop 1 --strict --within 2m")
        self.delete_pods("flashsale-1")
        self.wait_until_ready(PODS)
        self.assertEqual(self.versions(), [CURRENT.number, PREVIOUS.number, PREVIOUS.number])

        self.operator.run(f"{upgrade} --set image.tag={PREVIOUS.number}\n{roll}")
        self.assertEqual(self.versions(), [PREVIOUS.number] * 3)
        self.assertEqual(self.kubernetes.kubectl("get", "pods", "--output=yaml").count("/readyz?voting=true"), 3)
        sale.check()

        self.operator.run(f"{upgrade}\n{roll}")
        self.assertEqual(self.versions(), [CURRENT.number] * 3)
        sale.check()
        wait_until(lambda: has_newest_rules(self.operator))

    def test_killed_node_and_lost_volume(self) -> None:
        sale = self.install(CURRENT)

        [pid] = run("pgrep", "--full", "^flashsale .* serve .* --node 1$").split()
        run("kill", "-KILL", pid)
        wait_until(lambda: self.kubernetes.get("pod", "flashsale-1")["status"]["containerStatuses"][0]["restartCount"])
        self.wait_until_ready(PODS)
        sale.check()

        sale.hold_in_bulk(thousands=24)
        links = self.worker.pod_links()
        self.operator.run(CURRENT.code("Replace a lost volume", "delete pvc"))
        [link] = wait_until(lambda: self.worker.pod_links() - links)
        run("tc", "qdisc", "add", "dev", link, "root", "tbf", "rate", "400kbit", "burst", "16kb", "latency", "100ms")

        # The node serves requests while it catches up, but another pod's eviction would end a quorum.
        wait_until(lambda: self.curl("flashsale-2", "/readyz"))
        self.assert_stays_ready(PODS - {"flashsale-2"})
        self.assertLess(votes(self.operator, 2), SHARDS, "the link is too fast for this test")
        with self.assertRaisesRegex(CommandError, "disruption budget"):
            self.evict("flashsale-1")
        sale.wait_for_buyers()

        run("tc", "qdisc", "delete", "dev", link, "root")
        self.wait_until_ready(PODS)
        self.assertEqual(votes(self.operator, 2), SHARDS)
        wait_until(lambda: self.evict("flashsale-1"))
        wait_until(lambda: "flashsale-1" not in self.ready_pods())
        self.wait_until_ready(PODS)
        sale.check()

    def test_readiness_through_growth_evacuation_and_lost_quorum(self) -> None:
        sale = self.install(CURRENT, "auto_heal_after: 20s")
        all_pods = PODS | {"flashsale-4"}

        notes = self.operator.run(CURRENT.code("Kubernetes", "--install").strip() + " --set storage.count=4")
        self.create_secrets(notes)
        wait_until(lambda: self.curl("flashsale-4", "/healthz"))
        self.assert_stays_ready(PODS)

        [peer] = re.findall(r"4=\S+", notes)
        with ThreadPoolExecutor() as background:
            growth = background.submit(wait_until, lambda: self.operator.run(f"flashsale cluster add-node {peer}"))
            self.wait_while_ready(PODS, growth.done)
            growth.result()
        self.wait_until_ready(all_pods)
        share = votes(self.operator, 4)
        self.assertEqual(share, SHARDS * 3 // 4)

        # The pods that take over its replicas, and later give them back, must keep their clients.
        self.take_down("flashsale-4")
        self.wait_while_ready(PODS, lambda: votes(self.operator, 4) == 0)
        self.kubernetes.kubectl("uncordon", NODE)
        self.wait_while_ready(PODS, lambda: votes(self.operator, 4) == share)
        self.wait_until_ready(all_pods)
        sale.check()

        # The other pods must keep serving the shards that still have a quorum.
        self.take_down("flashsale-3", "flashsale-4")
        with self.assertRaisesRegex(CommandError, "quorum"):
            self.operator.run("flashsale cluster status --check")
        self.assert_stays_ready({"flashsale-1", "flashsale-2"})
        self.kubernetes.kubectl("uncordon", NODE)
        self.wait_until_ready(all_pods)
        sale.check()

    def install(self, version: Version, *cluster_settings: str) -> Sale:
        self.operator.check_out(version)
        install = version.code("Kubernetes", "--install")
        values = ONE_HOST + version.code("Kubernetes", "repository:")

        def write_values(*settings: str) -> None:
            cluster = "".join(f"    {setting}\n" for setting in settings)
            (self.operator.home / "shop.yaml").write_text(values + cluster)

        write_values(*cluster_settings)
        self.cleanup.callback(self.uninstall)
        notes = self.operator.run(install)
        self.create_secrets(notes)
        self.wait_until_ready(PODS)
        self.connect_cli(notes)

        write_values(*cluster_settings, "bootstrap: false")
        self.operator.run(install)

        token = self.operator.run("kubectl get secret flashsale-tokens -o 'jsonpath={.data.service}' | base64 -d")
        sale = Sale(self.cleanup, self.operator, ["flashsale:443"], token)
        sale.check()
        return sale

    def create_secrets(self, notes: str) -> None:
        self.operator.run("\n".join(block for block in notes.split("\n\n") if "create secret" in block))

    def connect_cli(self, notes: str) -> None:
        [block] = [block for block in notes.split("\n\n") if "port-forward" in block]
        forward, *commands = block.splitlines()
        command = forward.removesuffix("&").split()
        server = Server(self.cleanup, command, self.operator.env, self.operator.home / "forward.log")
        server.wait_until(lambda: self.operator.run("\n".join(commands)))

        # The forwarding ends with its pod.
        urls = [f"https://{pod}.flashsale-nodes:7080" for pod in sorted(PODS)]
        self.operator.env["FLASHSALE_URL"] = ",".join(urls)

    def uninstall(self) -> None:
        self.operator.run("helm uninstall flashsale; kubectl delete pods --all --now")
        self.operator.run(f"kubectl delete pvc,secrets --all; kubectl uncordon {NODE}")

    def take_down(self, *pods: str) -> None:
        """Stops the pods until the host is uncordoned."""
        self.kubernetes.kubectl("cordon", NODE)
        self.delete_pods("--now", *pods)

    def delete_pods(self, *arguments: str) -> None:
        """kubectl's own wait can take a pod's successor for the pod, and then never ends."""

        def have_stopped() -> bool:
            return not any("deletionTimestamp" in pod["metadata"] for pod in self.kubernetes.get("pods")["items"])

        self.kubernetes.kubectl("delete", "pod", "--wait=false", *arguments)
        wait_until(have_stopped)

    def evict(self, pod: str) -> str:
        """Asks as a drain or an autoscaler does."""
        eviction = json.dumps({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}})
        path = f"/api/v1/namespaces/default/pods/{pod}/eviction"
        return self.kubernetes.kubectl("create", f"--raw={path}", "--filename=-", stdin=eviction)

    def curl(self, pod: str, path: str) -> str:
        url = f"https://{pod}.flashsale-nodes:7080{path}"
        return self.operator.run(f"curl --fail --silent --include --max-time 5 --cacert tls/ca.crt {url}")

    def versions(self) -> list[str]:
        return [self.kubernetes.kubectl("exec", pod, "--", "flashsale", "--version").split()[1] for pod in sorted(PODS)]

    def ready_pods(self) -> set[str]:
        ready = set()
        for pod in self.kubernetes.get("pods")["items"]:
            conditions = {condition["type"]: condition["status"] for condition in pod["status"].get("conditions", [])}
            if conditions.get("Ready") == "True":
                ready.add(pod["metadata"]["name"])
        return ready

    def wait_until_ready(self, pods: set[str]) -> None:
        try:
            wait_until(lambda: self.ready_pods() == pods)
        except AssertionError as error:
            error.add_note(self.operator.run("kubectl get pods; kubectl events --types=Warning | tail -n 20"))
            error.add_note(self.operator.run("kubectl logs --selector=app.kubernetes.io/name --prefix || true"))
            raise

    def wait_while_ready(self, pods: set[str], condition: Callable[[], object]) -> None:
        def check() -> object:
            self.assertLessEqual(pods, self.ready_pods())
            return condition()

        wait_until(check)

    def assert_stays_ready(self, pods: set[str]) -> None:
        """Checks that exactly these pods are ready, for as long as the kubelet could take to change that."""
        end = time.monotonic() + READINESS_SECONDS

        def has_lasted() -> bool:
            self.assertEqual(self.ready_pods(), pods)
            return time.monotonic() > end

        wait_until(has_lasted)
