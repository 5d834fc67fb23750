"""Reads the commands of a version's guides, and runs them as an operator would."""

import os
import re
import textwrap
from contextlib import ExitStack
from pathlib import Path
from tempfile import TemporaryDirectory

from processes import run


class Version:
    """What `check` has staged of this checkout or of the latest release."""

    def __init__(self, name: str) -> None:
        self.directory = Path(os.environ["STAGED"]) / name
        self.binary = self.directory / "bin/flashsale"
        self.number = run(self.binary, "--version").split()[1]

    def code(self, heading: str, part: str, guide: str = "deploy/README.md") -> str:
        """Returns the one code block or code span under the heading that contains `part`."""
        sections = re.split(r"^##+ ", (self.directory / guide).read_text(), flags=re.MULTILINE)
        [section] = [section for section in sections if section.lstrip("# ").startswith(f"{heading}\n")]

        pieces = re.findall(r"```\w+\n(.*?) *```|`(.+?)`", section, re.DOTALL)
        found = [textwrap.dedent(block or span) for block, span in pieces if part in block + span]
        assert len(found) == 1, f"{guide} has {len(found)} pieces of code with {part!r} under {heading!r}"
        return found[0]


CURRENT = Version("current")
PREVIOUS = Version("previous")


class Shell:
    """An operator's shell, which keeps its exported variables and its directory between scripts."""

    def __init__(self, cleanup: ExitStack, env: dict[str, str] | None = None) -> None:
        self.home = Path(cleanup.enter_context(TemporaryDirectory()))
        self.env = {"PATH": os.environ["PATH"], "HOME": str(self.home), "PWD": str(self.home)} | (env or {})

    @property
    def directory(self) -> Path:
        return Path(self.env["PWD"])

    def run(self, script: str) -> str:
        output = run("bash", "-ec", f"{script}\nprintf '\\0'; env -0", env=self.env, cwd=self.directory)

        printed, *variables, _ = output.split("\0")
        self.env = dict(variable.split("=", 1) for variable in variables)
        return printed

    def check_out(self, version: Version) -> None:
        """Copies the version's deploy/ to the home directory. Its Dockerfile gets the binary instead of compiling."""
        run("cp", "--recursive", version.directory / "deploy", version.binary, self.home)
        (self.home / "deploy/Dockerfile.dockerignore").write_text("*\n!flashsale\n")

        dockerfile = self.home / "deploy/Dockerfile"
        last_stage = dockerfile.read_text().rpartition("\nFROM ")[2]
        dockerfile.write_text(f"FROM scratch AS build\nCOPY flashsale /flashsale\nFROM {last_stage}")
