"""One Kubernetes node, with containerd, a kubelet, kube-proxy, cluster DNS and local volumes."""

import json
import os
from pathlib import Path
from typing import Any

from control_plane import ControlPlane
from docker_engine import BASE_IMAGE
from processes import run

NODE = "host"
BRIDGE = "pods"
ADDRESS = "10.244.0.1"
POD_NETWORK = "10.244.0.0/24"
SERVICE_NETWORK = "10.0.0.0/24"
SOCKET = "/run/kubelet-containerd/containerd.sock"
SANDBOX_IMAGE = "registry.example.net/pause:1"

# There are no cgroup controllers, and root may lack the capability to lower a process's OOM score.
CONTAINERD_CONFIG = f"""
version = 2
root = "/tmp/containerd"
state = "/run/kubelet-containerd"
grpc.address = "{SOCKET}"

[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{SANDBOX_IMAGE}"
disable_apparmor = true
disable_cgroup = true
disable_hugetlb_controller = true
restrict_oom_score_adj = true
cni = {{ bin_dir = "/usr/lib/cni", conf_dir = "/etc/cni/net.d" }}
"""

KUBELET_CONFIG = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1",
    "kind": "KubeletConfiguration",
    "containerRuntimeEndpoint": f"unix://{SOCKET}",
    "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
    "authorization": {"mode": "AlwaysAllow"},
    "clusterDNS": [ADDRESS],
    "clusterDomain": "cluster.local",
    "resolvConf": "",
    "cgroupsPerQOS": False,
    "enforceNodeAllocatable": [],
    "failSwapOn": False,
    "featureGates": {"KubeletInUserNamespace": True},
    "localStorageCapacityIsolation": False,
    "makeIPTablesUtilChains": False,
    "oomScoreAdj": 0,
}


class Worker:
    def __init__(self, kubernetes: ControlPlane) -> None:
        self.kubernetes = kubernetes
        self.kubeconfig = f"--kubeconfig={kubernetes.kubeconfig}"
        self.volume_count = 0

        self.create_network()
        self.start_containerd()
        self.start_kubelet()
        self.start_services()

    def write(self, name: str, text: str) -> Path:
        path = self.kubernetes.directory / name
        path.write_text(text)
        return path

    def create_network(self) -> None:
        # A bridge would otherwise change its address as pods come and go.
        run("ip", "link", "add", BRIDGE, "address", "02:00:00:00:00:01", "up", "type", "bridge")
        run("ip", "address", "add", f"{ADDRESS}/24", "dev", BRIDGE)
        run("ip", "route", "add", SERVICE_NETWORK, "dev", BRIDGE)
        # Docker, which builds the images, has closed every bridge but its own.
        run("iptables", "--policy", "FORWARD", "ACCEPT")

        addresses = {"type": "host-local", "subnet": POD_NETWORK, "routes": [{"dst": "0.0.0.0/0"}]}
        plugin = {"type": "bridge", "bridge": BRIDGE, "isGateway": True, "ipam": addresses}
        network = {"cniVersion": "1.0.0", "name": "pods", "plugins": [plugin]}
        os.makedirs("/etc/cni/net.d", exist_ok=True)
        Path("/etc/cni/net.d/pods.conflist").write_text(json.dumps(network))

    def start_containerd(self) -> None:
        config = self.write("containerd.toml", CONTAINERD_CONFIG)
        containerd = self.kubernetes.start("containerd", f"--config={config}")
        containerd.wait_until(lambda: run("ctr", f"--address={SOCKET}", "version"))

        dockerfile = f'FROM {BASE_IMAGE}\nENTRYPOINT ["sleep", "infinity"]'
        run("docker", "build", f"--tag={SANDBOX_IMAGE}", "-", stdin=dockerfile)
        self.load_image(SANDBOX_IMAGE)

    def start_kubelet(self) -> None:
        config = self.write("kubelet.json", json.dumps(KUBELET_CONFIG))
        options = [self.kubeconfig, f"--config={config}", "--root-dir=/tmp/kubelet", f"--node-ip={ADDRESS}"]
        kubelet = self.kubernetes.start("kubelet", *options)
        kubelet.wait_until(lambda: self.kubernetes.kubectl("wait", "--for=condition=Ready", f"node/{NODE}"))

    def start_services(self) -> None:
        self.kubernetes.start("kube-scheduler", self.kubeconfig, "--leader-elect=false", "--secure-port=0")

        # With these zeros, kube-proxy leaves the kernel's settings alone.
        zeros = ["conntrack-max-per-core", "conntrack-tcp-timeout-established", "conntrack-tcp-timeout-close-wait"]
        options = [f"--{option}=0" for option in [*zeros, "oom-score-adj"]]
        self.kubernetes.start("kube-proxy", self.kubeconfig, "--proxy-mode=nftables", *options)

        plugin = f"kubernetes cluster.local {{\nkubeconfig {self.kubernetes.kubeconfig} test\n}}"
        corefile = self.write("Corefile", f"cluster.local {{\nbind {ADDRESS}\n{plugin}\n}}\n")
        self.kubernetes.start("coredns", f"-conf={corefile}")

        # The tests then find Services and pods as a client in the cluster does.
        resolver = f"nameserver {ADDRESS}\nsearch default.svc.cluster.local\noptions ndots:5\n"
        Path("/etc/resolv.conf").write_text(resolver)

    def load_image(self, image: str) -> None:
        """Takes the place of a push to a registry."""
        load = f"ctr --address={SOCKET} --namespace=k8s.io images import -"
        run("bash", "-o", "pipefail", "-c", f"docker save {image} | {load}")

    def add_volumes(self, count: int) -> None:
        for _ in range(count):
            self.volume_count += 1
            path = Path(f"/tmp/volume-{self.volume_count}")
            path.mkdir()

            on_this_node = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}
            spec = {
                "accessModes": ["ReadWriteOnce"],
                "capacity": {"storage": "20Gi"},
                "local": {"path": str(path)},
                "nodeAffinity": {"required": {"nodeSelectorTerms": [on_this_node]}},
            }
            volume = {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": path.name}, "spec": spec}
            self.kubernetes.kubectl("create", "--filename=-", stdin=json.dumps(volume))

    def pod_links(self) -> set[str]:
        links: list[Any] = json.loads(run("ip", "-json", "link", "show", "master", BRIDGE))
        return {link["ifname"] for link in links}
