"""The .deb and its unit on three machines."""

import re
import unittest
from contextlib import ExitStack

from cluster import has_newest_rules
from guides import CURRENT, PREVIOUS, Shell, Version
from machines import Machine, create_network
from processes import wait_until
from sale import Sale

INSTALL_GUIDE = "docs/operate/install.md"


class SystemdTest(unittest.TestCase):
    def setUp(self) -> None:
        self.cleanup = self.enterContext(ExitStack())
        create_network(self.cleanup)
        self.machines = [Machine(self.cleanup, node) for node in (1, 2, 3)]
        self.operator = Shell(self.cleanup)

    def test_upgrade(self) -> None:
        sale = self.install(PREVIOUS)

        for machine in self.machines:
            wait = CURRENT.code("Rolling restart", "can-stop 1", "docs/operate/upgrade.md")
            self.operator.run(wait.replace("can-stop 1", f"can-stop {machine.node}"))
            install, restart, status = CURRENT.code("Upgrade", "systemctl restart").splitlines()
            pid = machine.show("MainPID")

            self.install_package(machine, CURRENT, install)
            self.assertEqual(machine.show("MainPID"), pid, "the package has restarted the node")
            machine.run(for_node(restart, machine))
            self.operator.run(status)
            self.assertIn(CURRENT.number, machine.run(f"/proc/{machine.show('MainPID')}/exe --version"))
            sale.wait_for_buyers()

        sale.check()
        wait_until(lambda: has_newest_rules(self.operator))

    def test_killed_node_and_lost_volume(self) -> None:
        sale = self.install(CURRENT)
        first, second, _ = self.machines

        first.run(f"systemctl kill --signal=KILL {first.unit}")
        wait_until(lambda: first.show("NRestarts") == "1")
        sale.check()

        second.run(f"systemctl kill --signal=KILL {second.unit}; rm -r /var/lib/flashsale/*")
        wait_until(lambda: "waits for its volume" in second.run(f"journalctl --unit={second.unit}"))
        sale.wait_for_buyers()
        second.run(for_node(CURRENT.code("Mark the volumes", "touch", "docs/operate/healing.md"), second))
        wait_until(lambda: "finish_healing" in self.operator.run("flashsale activity --json"))
        sale.check()

    def test_hangup_is_ignored(self) -> None:
        sale = self.install(CURRENT)
        machine = self.machines[0]
        pid = machine.show("MainPID")

        machine.run(f"systemctl kill --signal=HUP {machine.unit}")
        sale.wait_for_buyers()
        self.assertEqual(machine.show("MainPID"), pid)
        sale.check()

    def test_restarts_outlast_a_late_address_and_end_for_an_invalid_configuration(self) -> None:
        sale = self.install(CURRENT)
        machine = self.machines[0]
        address = f"{machine.address}/24 dev host0"

        # Eight restarts take over 15 s.
        machine.run(f"systemctl stop {machine.unit}; ip address delete {address}; systemctl start {machine.unit}")
        wait_until(lambda: int(machine.show("NRestarts")) >= 8 or machine.show("ActiveState") == "failed")
        self.assertNotEqual(machine.show("ActiveState"), "failed")
        machine.run(f"ip address add {address}")
        sale.check()

        machine.run(f"echo 'misspelled = true' >>/etc/flashsale/cluster.toml; systemctl restart {machine.unit}")
        wait_until(lambda: machine.show("ActiveState") == "failed")
        self.assertEqual([machine.show("ExecMainStatus"), machine.show("NRestarts")], ["2", "0"])

    def test_replaced_node_stays_down(self) -> None:
        sale = self.install(CURRENT)
        machine = self.machines[1]

        self.operator.run("sed -i 's/^id = 2/id = 4/; s/10.0.0.2/10.0.0.4/' cluster.toml")
        self.operator.run(CURRENT.code("Change the configuration", "rm -r", INSTALL_GUIDE))
        self.start_node(Machine(self.cleanup, 4), CURRENT)
        self.operator.env["FLASHSALE_URL"] = "https://10.0.0.1:7080,https://10.0.0.3:7080"
        wait_until(lambda: self.operator.run("flashsale cluster replace --old 2 --new 4 --peer 10.0.0.4:9080 2>&1"))
        sale.wait_for_buyers()

        # The second time, the node learns of its replacement from its peers.
        for command in ("true", f"systemctl start {machine.unit}"):
            machine.run(command)
            wait_until(lambda: machine.show("ActiveState") == "failed" or machine.show("NRestarts") != "0")
            self.assertEqual([machine.show("ExecMainStatus"), machine.show("NRestarts")], ["3", "0"])

    def install(self, version: Version) -> Sale:
        def step(part: str) -> str:
            return version.code("Install a cluster", part, INSTALL_GUIDE)

        if version is PREVIOUS:
            (self.operator.home / "cluster.toml").write_text(step("[[node]]"))
        write_files = step("flashsale certs" if version is PREVIOUS else "flashsale init")
        self.operator.run(write_files.replace("flashsale", str(version.binary), 1))

        for machine in self.machines:
            self.start_node(machine, version)

        wait_until(lambda: self.operator.run(step("flashsale cluster status") + "flashsale cluster status --check"))
        stop_founding = f"sed -i '/^\\[cluster]/a {step('bootstrap = false')}'"
        if version is PREVIOUS:
            for machine in self.machines:
                machine.run(f"{stop_founding} /etc/flashsale/cluster.toml")
        else:
            self.operator.run(f"{stop_founding} cluster.toml")
            self.operator.run(version.code("Change the configuration", "rm -r", INSTALL_GUIDE))
            for machine in self.machines:
                self.start_node(machine, version)

        addresses = [f"{machine.address}:8080" for machine in self.machines]
        sale = Sale(self.cleanup, self.operator, addresses, self.operator.env["FLASHSALE_SERVICE_TOKEN"])
        sale.check()
        return sale

    def start_node(self, machine: Machine, version: Version) -> None:
        self.install_package(machine, version, version.code("Install", "apt-get").splitlines()[0])
        if version is CURRENT:
            machine.receive(self.operator.home, f"node-{machine.node}")
            machine.run(for_node(version.code("Install a cluster", "node-1/install", INSTALL_GUIDE), machine))
            return

        certificate = [f"tls/node-{machine.node}.crt", f"tls/node-{machine.node}.key"]
        machine.receive(self.operator.home, "cluster.toml", "tokens.env", "tls/ca.crt", *certificate)
        # Following the log would never end.
        machine.run(for_node(version.code("systemd", "enable --now"), machine).replace(" -fu ", " -u "))

    def install_package(self, machine: Machine, version: Version, command: str) -> None:
        [package] = version.directory.glob("packages/*.deb")
        machine.receive(package.parent, package.name, "SHA256SUMS")
        machine.run(version.code("Install", "sha256sum"))
        machine.run(command.replace("VERSION", package.name.split("_")[1]))


def for_node(commands: str, machine: Machine) -> str:
    """Puts the machine's node id in place of 1."""
    return re.sub(r"(?<=[@-])1\b", str(machine.node), commands)
