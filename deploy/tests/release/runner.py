"""Runs a GitHub workflow locally: `run:` steps are executed, and the actions that the release uses are emulated.

An unknown key, action, input or expression is an error, so the workflow cannot depend on anything that is skipped here.
"""

import base64
import json
import os
import re
import shutil
import subprocess
import sys
from functools import cache
from pathlib import Path

import yaml
from stand_ins import REGISTRY, TOKEN, USER

ROOT = Path(__file__).resolve().parents[3]
# GitHub allows capital letters in these names, but registries do not.
OWNER, REPOSITORY = "Example", "Example/Roompin"
MACHINES = {"ubuntu-24.04": "x86_64", "ubuntu-24.04-arm": "aarch64"}
RUNNER_UID = 1001
TEST_JOBS = [{"uses": f"./.github/workflows/{name}.yml"} for name in ("ci", "nightly")]


class StepFailed(Exception):
    """A `run:` step exited with an error. The argument is its output."""


def require_known(mapping, *keys):
    unknown = mapping.keys() - set(keys)
    assert not unknown, f"the dry run does not support {unknown}"


def write_script(path, body):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/bin/sh\n{body}\n")
    path.chmod(0o755)


@cache
def signing_key():
    """Creates a key with the commands that CONTRIBUTING.md gives to the repository's owner."""
    commands = re.findall(r"(?m)^ *(gpg [^|\n]*)", (ROOT / "CONTRIBUTING.md").read_text())
    script = ["export GNUPGHOME=$(mktemp -d)", *commands, "gpgconf --kill all", 'rm -rf "$GNUPGHOME"']
    return subprocess.run(["bash", "-ec", "\n".join(script)], check=True, capture_output=True, text=True).stdout


def run_workflow(origin, tag, state):
    """Runs the release workflow of the repository `origin` as if `tag` had been pushed. Results are stored in `state`."""
    text = (origin / ".github/workflows/release.yml").read_text()
    workflow = yaml.safe_load(text.replace("ghcr.io", REGISTRY))
    # YAML 1.1 reads the key `on` as a boolean.
    require_known(workflow, "name", True, "permissions", "jobs")
    assert any(Path(tag).match(pattern) for pattern in workflow[True]["push"]["tags"])
    assert all(job in workflow["jobs"].values() for job in TEST_JOBS), "the release skips tests"
    finished = set()
    for name, job in workflow["jobs"].items():
        # The tests include this dry run, so they are not started. Later jobs must still wait for them.
        if job in TEST_JOBS:
            finished.add(name)
            continue
        require_known(job, "needs", "strategy", "runs-on", "container", "permissions", "env", "steps", "timeout-minutes")
        needs = job.get("needs", [])
        assert finished <= set([needs] if isinstance(needs, str) else needs), f"{name} does not wait for {finished}"
        matrix = job.get("strategy", {}).get("matrix", {"machine": [""]})
        require_known(matrix, "machine")
        for machine in matrix["machine"]:
            spec = {"permissions": workflow.get("permissions", {}), **job}
            Job(spec, machine, origin, tag, state, state / f"{name}-{machine}").run()
        finished.add(name)


class Job:
    """One job on a new machine, with its own workspace, home directory and programs."""

    def __init__(self, spec, matrix_machine, origin, tag, state, directory):
        self.spec, self.origin, self.tag, self.state = spec, origin, tag, state
        self.workspace, self.home, self.bin = directory / "workspace", directory / "home", directory / "bin"
        self.context = {
            "matrix.machine": matrix_machine,
            "github.actor": USER,
            "github.token": TOKEN,
            "github.repository": REPOSITORY,
            "github.repository_owner": OWNER,
            "secrets.APT_SIGNING_KEY": signing_key(),
        }
        self.machine = MACHINES[self.expand(spec["runs-on"])]
        self.home.mkdir(parents=True)
        self.env = {
            "PATH": f"{self.bin}:{os.environ['PATH']}",
            "HOME": str(self.home),
            "CARGO_HOME": os.environ.get("CARGO_HOME", str(Path.home() / ".cargo")),
            "RUSTUP_HOME": os.environ.get("RUSTUP_HOME", str(Path.home() / ".rustup")),
            "CARGO_NET_OFFLINE": "true",
            "CARGO_BUILD_TARGET": f"{self.machine}-unknown-linux-gnu",
            "PIP_NO_INDEX": "1",
            "GIT_CONFIG_NOSYSTEM": "1",
            "GITHUB_REF_NAME": tag,
            "GITHUB_REPOSITORY": REPOSITORY,
            "DRY_RUN_STATE": str(state),
            "DRY_RUN_MACHINE": self.machine,
            "DRY_RUN_PERMISSIONS": json.dumps(spec["permissions"]),
            **self.expand_all(spec.get("env", {})),
        }
        write_script(self.bin / "uname", f'[ "$*" = -m ] && echo {self.machine} || exec {shutil.which("uname")} "$@"')
        architecture = {"x86_64": "amd64", "aarch64": "arm64"}[self.machine]
        write_script(self.bin / "dpkg", f'[ "$*" = --print-architecture ] && echo {architecture} || exec /usr/bin/dpkg "$@"')
        write_script(self.bin / "apt-get", 'echo "the dry run installs no packages: apt-get $*" >&2; exit 1')
        for program in ("cargo", "docker", "gh", "cosign"):
            write_script(self.bin / program, f'echo "{program} is not installed in this job" >&2; exit 127')
        if "container" in spec:
            assert spec["container"].startswith("docker.io/library/rust:")
            cargo = shutil.which("cargo")
            write_script(self.bin / "cargo", f'[ "$1" = build ] || exec {cargo} "$@"\n{self.stand_in("cargo")}')
            write_script(self.bin / "llvm-profdata", self.stand_in("llvm-profdata"))
            self.env["LLVM_PROFDATA"] = str(self.bin / "llvm-profdata")
        else:
            write_script(self.bin / "gh", self.stand_in("gh"))

    @staticmethod
    def stand_in(program):
        return f'exec "{sys.executable}" -B "{Path(__file__).with_name("stand_ins.py")}" {program} "$@"'

    def expand(self, value):
        return re.sub(r"\$\{\{ *(.*?) *\}\}", lambda match: self.context[match[1]], str(value))

    def expand_all(self, mapping):
        return {key: self.expand(value) for key, value in mapping.items()}

    def run(self):
        actions = {
            "actions/checkout": self.checkout,
            "actions/upload-artifact": self.upload_artifact,
            "actions/download-artifact": self.download_artifact,
            "docker/setup-buildx-action": self.setup_buildx,
            "docker/login-action": self.login,
            "sigstore/cosign-installer": lambda: write_script(self.bin / "cosign", self.stand_in("cosign")),
        }
        for step in self.spec["steps"]:
            require_known(step, "name", "run", "uses", "with", "env")
            if "uses" in step:
                action, _, revision = step["uses"].partition("@")
                if self.spec["permissions"].get("id-token") == "write":
                    assert re.fullmatch("[0-9a-f]{40}", revision), f"the signing job must pin {action} to a commit"
                inputs = self.expand_all(step.get("with", {}))
                actions[action](**{key.replace("-", "_"): value for key, value in inputs.items()})
                continue
            shell = "sh" if "container" in self.spec else "bash"
            result = subprocess.run(
                [shell, "-e", "-c", self.expand(step["run"])],
                cwd=self.workspace,
                env=self.env | self.expand_all(step.get("env", {})),
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                text=True,
                check=False,
            )
            if result.returncode:
                raise StepFailed(f"`{step['run']}` failed on {self.machine}:\n{result.stdout}")

    def checkout(self):
        assert self.spec["permissions"].get("contents", "read") in ("read", "write")
        clone = ["git", "-c", "advice.detachedHead=false", "clone", "--quiet", "--depth", "1", "--branch", self.tag]
        subprocess.run([*clone, self.origin.as_uri(), self.workspace], check=True)
        # In a container, the steps run as root and the checkout belongs to the runner's user.
        if "container" in self.spec:
            try:
                for path in (self.workspace, self.workspace / ".git"):
                    os.chown(path, RUNNER_UID, RUNNER_UID)
            except OSError:
                # The namespace of an unprivileged user has no second user ID.
                self.env["GIT_TEST_ASSUME_DIFFERENT_OWNER"] = "1"
        # These links replace the tools that the Makefile would download. Helm's Python package exists only for x86_64.
        (self.workspace / "target").mkdir()
        for tool in ["cargo-cyclonedx", "mdbook", "mermaid"] + ["helm-cli"] * (self.machine == "x86_64"):
            (self.workspace / "target" / tool).symlink_to((ROOT / "target" / tool).resolve(strict=True))

    def upload_artifact(self, name, path, if_no_files_found="warn"):
        assert if_no_files_found in ("warn", "error") and any((self.workspace / path).iterdir())
        # Like the action, this refuses a name that is in use and drops file modes.
        shutil.copytree(self.workspace / path, self.state / "artifacts" / name, copy_function=shutil.copyfile)

    def download_artifact(self, path, merge_multiple):
        assert merge_multiple == "True"
        (self.workspace / path).mkdir(parents=True)
        for file in self.state.glob("artifacts/*/*"):
            target = self.workspace / path / file.name
            assert not target.exists(), f"two artifacts contain {file.name}, so one would overwrite the other"
            shutil.copyfile(file, target)

    def setup_buildx(self, driver_opts=""):
        assert re.fullmatch(r"image=\S+@sha256:[0-9a-f]{64}", driver_opts), "BuildKit must be pinned to a digest"
        write_script(self.bin / "docker", self.stand_in("docker"))

    def login(self, registry, username, password):
        if self.spec["permissions"].get("packages") != "write":
            password = "read-only"
        auth = base64.b64encode(f"{username}:{password}".encode()).decode()
        (self.home / ".docker").mkdir()
        (self.home / ".docker/config.json").write_text(json.dumps({"auths": {registry: {"auth": auth}}}))
