"""Machines that boot Debian with systemd, each in a container with an address of its own."""

import os
from contextlib import ExitStack
from pathlib import Path

from processes import Server, run

BRIDGE = "machines"


def create_network(cleanup: ExitStack) -> None:
    run("ip", "link", "add", BRIDGE, "up", "type", "bridge")
    cleanup.callback(run, "ip", "link", "delete", BRIDGE)
    run("ip", "address", "add", "10.0.0.254/24", "dev", BRIDGE)


class Machine:
    def __init__(self, cleanup: ExitStack, node: int) -> None:
        self.node = node
        self.address = f"10.0.0.{node}"
        self.unit = f"flashsale@{node}"

        # Without a systemd outside, nspawn uses the cgroup that it starts in, so each machine needs its own.
        cgroup = Path(f"/sys/fs/cgroup/machine-{node}")
        cgroup.mkdir(exist_ok=True)
        command = [
            *("sh", "-ec", f'echo $$ >{cgroup}/cgroup.procs; exec "$@"', "sh"),
            *("systemd-nspawn", "--boot", "--register=no", "--keep-unit", "--console=pipe", "--volatile=overlay"),
            f"--directory={os.environ['DEBIAN_ROOTS']}/host",
            f"--machine=machine-{node}",
            f"--network-bridge={BRIDGE}",
        ]
        env = {"PATH": os.environ["PATH"], "SYSTEMD_NSPAWN_UNIFIED_HIERARCHY": "1", "SYSTEMD_NSPAWN_LOCK": "0"}
        self.nspawn = Server(cleanup, command, env, Path(f"/tmp/machine-{node}.log"))
        cleanup.callback(self.nspawn.stop)

        self.nspawn.wait_until(lambda: self.run("systemctl is-active multi-user.target"))
        self.run(f"ip link set host0 up; ip address add {self.address}/24 dev host0")

    def init_pid(self) -> str:
        return run("pgrep", "--parent", str(self.nspawn.process.pid), "--exact", "systemd").strip()

    def run(self, script: str) -> str:
        """Runs the script as root, in root's home directory."""
        env = {"PATH": "/usr/sbin:/usr/bin", "DEBIAN_FRONTEND": "noninteractive"}
        return run("nsenter", "--all", "--target", self.init_pid(), "bash", "-ec", f"cd /root\n{script}", env=env)

    def receive(self, directory: Path, *files: str) -> None:
        run("cp", "--recursive", "--parents", *files, f"/proc/{self.init_pid()}/root/root", cwd=directory)

    def show(self, unit_property: str) -> str:
        return self.run(f"systemctl show --value --property={unit_property} {self.unit}").strip()
