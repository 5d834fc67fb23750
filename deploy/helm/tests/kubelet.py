"""Lets a command delete pods and reach them, by doing the rest of the kubelet's work while it runs."""

import json
import os
import shlex
import shutil
import subprocess
from pathlib import Path

from pods import BINARY, Pods


class Kubelet:
    def __init__(self, pods: Pods) -> None:
        self.pods = pods
        self.kubernetes = pods.kubernetes
        self.uids = self.list_pods()
        self.ready: dict[str, bool] = {}
        self.recreated: list[str] = []

    def run(self, *command: str | Path, env: dict[str, str]) -> subprocess.CompletedProcess[str]:
        """Runs the command to its end. Fails if it deletes a pod while another is not ready."""
        self.report_readiness()
        env = self.kubernetes.env | env | {"PATH": f"{self.install_tools()}:{os.environ['PATH']}"}

        with subprocess.Popen(command, env=env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
            self.pods.cleanup.callback(process.kill)
            while process.poll() is None:
                self.restart_deleted_pods()
                self.report_readiness()
            output, _ = process.communicate()
        return subprocess.CompletedProcess(command, process.returncode, output)

    def install_tools(self) -> Path:
        """Returns a directory with flashsale, and a kubectl whose port-forward names the pod's own local port."""
        directory = self.pods.directory / "tools"
        directory.mkdir(exist_ok=True)
        (directory / "flashsale").unlink(missing_ok=True)
        (directory / "flashsale").symlink_to(BINARY)

        addresses = {pod: self.pods.address(pod, "operators") for pod in self.pods.servers}
        cases = [
            f"*port-forward*pod/{pod}\\ :7080) echo 'Forwarding from {address} -> 7080'; exec sleep 600 ;;"
            for pod, address in addresses.items()
        ]
        real = shlex.quote(str(shutil.which("kubectl")))
        script = ["#!/bin/sh", 'case "$*" in', *cases, "esac", f'exec {real} "$@"']
        (directory / "kubectl").write_text("\n".join(script))
        (directory / "kubectl").chmod(0o755)
        return directory

    def list_pods(self) -> dict[str, str]:
        return {pod["metadata"]["name"]: pod["metadata"]["uid"] for pod in self.kubernetes.get("pods")["items"]}

    def restart_deleted_pods(self) -> None:
        for name, uid in self.list_pods().items():
            if uid == self.uids[name]:
                continue
            unready = [other for other, is_ready in self.ready.items() if other != name and not is_ready]
            assert not unready, f"{name} was deleted while {unready} were not ready"

            self.pods.servers[name].stop()
            self.pods.start(name)
            self.uids[name] = uid
            self.ready[name] = False
            self.recreated.append(name)

    def report_readiness(self) -> None:
        for name in self.pods.servers:
            is_ready = self.is_ready(name)
            if self.ready.get(name) != is_ready:
                patch = json.dumps({"status": {"conditions": [{"type": "Ready", "status": str(is_ready)}]}})
                self.kubernetes.kubectl("patch", "pod", name, "--subresource=status", "--patch", patch)
                self.ready[name] = is_ready

    def is_ready(self, name: str) -> bool:
        probe = self.pods.probe(name)
        try:
            return self.pods.request(name, probe["port"], probe["path"])[0] == 200
        except OSError:
            return False
