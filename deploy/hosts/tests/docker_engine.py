"""A Docker engine that has the Dockerfile's base image, without a registry."""

import os
from contextlib import ExitStack
from pathlib import Path

from processes import Server, run

BASE_IMAGE = "debian:trixie-slim"


def start_docker(cleanup: ExitStack) -> None:
    engine = Server(cleanup, ["dockerd", "--data-root=/tmp/docker"], os.environ, Path("/tmp/dockerd.log"))
    cleanup.callback(engine.stop)
    engine.wait_until(lambda: run("docker", "info"))

    root = Path(os.environ["DEBIAN_ROOTS"]) / "image"
    run("bash", "-o", "pipefail", "-c", f"tar --create . | docker import - {BASE_IMAGE}", cwd=root)
