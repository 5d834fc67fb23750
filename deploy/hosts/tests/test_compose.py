"""The Compose file on a Docker engine."""

import json
import re
import resource
import unittest
from contextlib import ExitStack

from cluster import has_newest_rules
from docker_engine import start_docker
from guides import CURRENT, PREVIOUS, Shell, Version
from processes import wait_until
from sale import Sale

NODES = (1, 2, 3)


class ComposeTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        start_docker(cls.enterClassContext(ExitStack()))

    def setUp(self) -> None:
        self.cleanup = self.enterContext(ExitStack())
        self.operator = Shell(self.cleanup)

    def test_upgrade(self) -> None:
        sale = self.install(PREVIOUS)

        self.operator.check_out(CURRENT)
        self.operator.run("docker compose build")
        for node in NODES:
            for part in ("can-stop 1", "--force-recreate"):
                self.operator.run(re.sub(r"\b1\b", str(node), CURRENT.code("Compose", part)))
            self.assertIn(CURRENT.number, self.operator.run(f"docker compose exec node-{node} flashsale --version"))
            sale.wait_for_buyers()

        sale.check()
        wait_until(lambda: has_newest_rules(self.operator))

    def test_killed_node_and_lost_volume(self) -> None:
        sale = self.install(CURRENT)

        # Docker would take `docker kill` for a wish to stop the container.
        self.operator.run(f"kill -KILL {self.inspect(1, 'State.Pid')}")
        wait_until(lambda: self.inspect(1, "RestartCount") == "1")
        sale.check()

        self.operator.run(CURRENT.code("Replace a container's volume", "volume rm"))
        self.assertIn("finish_healing", self.operator.run("flashsale activity --json"))
        sale.check()

        self.operator.run(CURRENT.code("Compose", "docker compose down"))
        self.operator.run("docker compose up --wait")
        sale.check()

    def install(self, version: Version) -> Sale:
        self.operator.check_out(version)
        self.limit_open_files()

        self.cleanup.callback(self.operator.run, "cd ~/deploy/compose; docker compose down --volumes --timeout=0")
        self.operator.run(version.code("Compose", "docker compose build"))

        token = (self.operator.directory / "secrets/service.token").read_text().strip()
        sale = Sale(self.cleanup, self.operator, [f"127.0.0.1:{port}" for port in (8080, 8081, 8082)], token)
        sale.check()
        return sale

    def limit_open_files(self) -> None:
        """Stays within this machine's limit, which even root may be unable to raise."""
        compose = self.operator.home / "deploy/compose"
        [wanted] = re.findall(r"nofile: (\d+)", (compose / "compose.yaml").read_text())
        _, allowed = resource.getrlimit(resource.RLIMIT_NOFILE)

        if allowed < int(wanted):
            services = {f"node-{node}": {"ulimits": {"nofile": allowed}} for node in NODES}
            (compose / "compose.override.yaml").write_text(json.dumps({"services": services}))

    def inspect(self, node: int, field: str) -> str:
        return self.operator.run(f"docker inspect --format '{{{{.{field}}}}}' flashsale-node-{node}-1").strip()
