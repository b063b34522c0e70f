"""Runs the files in deploy/machines in a temporary directory that stands in for /etc/roompin-machines."""

import base64
import json
import os
import subprocess
import tempfile
import threading
import unittest
from pathlib import Path
from typing import Any
from wsgiref.simple_server import WSGIRequestHandler, make_server
from wsgiref.types import WSGIApplication

ROOT = Path(__file__).resolve().parents[3]
FILES = ROOT / "deploy/machines"
KEY = b"the sidecars' private key\n"
# Debian's Python has the dependencies of cloud-init.
PYTHON = "/usr/bin/python3"


class QuietHandler(WSGIRequestHandler):
    def log_message(self, *_arguments: object) -> None:
        pass


class Case(unittest.TestCase):
    def setUp(self) -> None:
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory(suffix=" with space")))
        # Nothing else is inherited, so the tools never see a developer's credentials.
        self.environment = {
            "PATH": f"{self.directory}:{os.environ.get('CLOUD_TOOLS', ROOT / 'target/aws-venv/bin')}:{os.environ['PATH']}",
            "HOME": str(self.directory),
            "AWS_EC2_METADATA_DISABLED": "true",
        }

    def prepare_launch(self, **variables: str) -> None:
        template = (FILES / "cloud-init-JVB.yaml").read_text()
        (self.directory / "cloud-init-JVB.yaml").write_text(template.replace("CHANGE_ME", "a&b$c"))
        (self.directory / "sidecar.key").write_bytes(KEY)
        self.environment |= {
            "ROOMPIN_OWNER": "prod",
            "ROOMPIN_TYPE": "JVB",
            "ROOMPIN_GROUP": "bridges",
            "ROOMPIN_MACHINE_NAME": "bridges-a",
            "ROOMPIN_LAUNCH_TOKEN": "token1",
        } | variables

    def render(self) -> dict[str, str]:
        """Writes a machine's user data to `rendered`, and returns the contents of its files by path."""
        self.expect(0, "bash", "-c", 'source "$0" && render_user_data >rendered', FILES / "common.sh", ROOMPIN_REGION="fsn1")
        config = self.parse(PYTHON, "-c", "import json, yaml; print(json.dumps(yaml.safe_load(open('rendered'))))")
        return {file["path"]: file["content"] for file in config["write_files"]}

    def serve(self, application: WSGIApplication) -> str:
        server = self.enterContext(make_server("127.0.0.1", 0, application, handler_class=QuietHandler))
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        self.addCleanup(server.shutdown)
        return f"http://127.0.0.1:{server.server_port}"

    def stub(self, name: str, script: str) -> None:
        (self.directory / name).write_text(f"#!/bin/sh\n{script}\n")
        (self.directory / name).chmod(0o755)

    def expect(self, status: int, *command: str | Path, **variables: str) -> str:
        """Returns the output of a command that succeeds, or the last line of errors of one that fails."""
        environment = self.environment | variables
        result = subprocess.run(command, cwd=self.directory, env=environment, capture_output=True, text=True, timeout=60, check=False)
        self.assertEqual(result.returncode, status, result.stdout + result.stderr)
        if status == 0:
            return result.stdout.strip()
        self.assertEqual(result.stdout, "")
        return result.stderr.strip().rpartition("\n")[2]

    def parse(self, *command: str | Path, **variables: str) -> Any:
        return json.loads(self.expect(0, *command, **variables))

    def check_user_data(self, text: str) -> None:
        self.assertTrue(text.startswith("#cloud-config\n"))
        self.assertNotRegex(text, "@[A-Z_]+@")
        for part in ("GROUP_NAME=bridges\n", "JVB_INSTANCE_ID=bridges-a\n", "PASSWORD=a&b$c\n", base64.b64encode(KEY).decode()):
            self.assertIn(part, text)

    def check_invalid_settings(self, launch: Path) -> None:
        for name in ("ROOMPIN_GROUP", "ROOMPIN_TYPE", "ROOMPIN_REGION", "ROOMPIN_MACHINE_NAME", "ROOMPIN_INSTANCE_CONFIGURATION_ID"):
            for value in ("", "a,b=c", "it's", "$(true)", "a\nb", "--help", "../a", "brücke"):
                self.assertIn(name, self.expect(75, launch, **{name: value}))
        self.assertIn("cloud-init-jibri.yaml", self.expect(75, launch, ROOMPIN_TYPE="jibri"))
        (self.directory / "sidecar.key").unlink()
        self.assertIn("roompin-keys", self.expect(75, launch))
        self.expect(0, "cp", FILES / "cloud-init-JVB.yaml", ".")
        self.assertIn("CHANGE_ME", self.expect(75, launch))
