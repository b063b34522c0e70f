"""Validates the cloud-init file, and runs its scripts with stubs for the commands that they call."""

from pathlib import Path

from support import FILES, PYTHON, ROOT, Case

CLOUD_INIT = ROOT / "target/cloud-init/usr"


class CloudInit(Case):
    def setUp(self) -> None:
        super().setUp()
        self.prepare_launch(PYTHONPATH=str(CLOUD_INIT / "lib/python3/dist-packages"))
        for path, content in self.render().items():
            (self.directory / Path(path).name).write_text(content)
        self.stub("sleep", "")
        self.stub("s6-svc", "")
        # The first request fails, and the second one stops the bridge.
        self.stub("curl", 'echo "$*" >>requests; [ "$(wc -l <requests)" = 2 ] && touch stopped')
        self.stub("s6-svstat", "[ -e stopped ] && echo false || echo true")

    def test_schema(self) -> None:
        command = (PYTHON, CLOUD_INIT / "bin/cloud-init", "schema", "--config-file")
        for file in (FILES / "cloud-init-JVB.yaml", "rendered"):
            self.assertIn("Valid", self.expect(0, *command, file))
        # Without the jsonschema module, cloud-init would accept every file.
        self.expect(0, PYTHON, "-c", "import jsonschema")

    def test_scripts_pass_shellcheck(self) -> None:
        self.expect(0, "shellcheck", "start", "graceful", "terminate")

    def test_graceful_script_retries_until_the_bridge_has_exited(self) -> None:
        self.expect(0, "sh", "graceful")
        self.assertEqual((self.directory / "requests").read_text().count("/colibri/shutdown"), 2)

    def test_terminate_script_confirms_only_after_the_bridge_has_exited(self) -> None:
        self.expect(1, "sh", "terminate")
        self.assertFalse((self.directory / "requests").exists())
        (self.directory / "stopped").touch()
        self.expect(0, "sh", "terminate")
        self.assertEqual((self.directory / "requests").read_text().count("/hook/v1/shutdown"), 2)


class Start(Case):
    """Runs the start script on a model of Debian 13 that installs no recommended packages."""

    def setUp(self) -> None:
        super().setUp()
        self.prepare_launch()
        (self.directory / "start").write_text(self.render()["/etc/bridge/start"])
        # The script must not find this machine's docker, apt-get or sysctl.
        self.environment |= {"PATH": str(self.directory), "CLI_PACKAGE": "docker-cli"}
        (self.directory / "clock").write_text("0\n")
        self.stub("date", "/bin/cat clock")
        self.stub("sleep", "now=$(date); echo $((now + $1)) >clock")
        self.stub("cloud-init", "echo 4711")
        # Commands that contain $FAILING fail until the clock reaches $UNTIL.
        record = """
            echo "${0##*/} $*" >>commands
            case "${0##*/} $*" in *"${FAILING:-nothing}"*) [ "$(date)" -ge "${UNTIL:-9999}" ] || exit 1 ;; esac
        """
        self.stub("sysctl", record)
        self.stub("packaged-docker", record)
        self.stub("apt-get", record + 'for name; do [ "$name" != "$CLI_PACKAGE" ] || /bin/cp packaged-docker docker; done')

    def start(self, status: int, **variables: str) -> str:
        (self.directory / "clock").write_text("0\n")
        for name in ("commands", "docker"):
            (self.directory / name).unlink(missing_ok=True)
        return self.expect(status, "/bin/sh", "start", **variables)

    def commands(self) -> str:
        return (self.directory / "commands").read_text()

    def test_bridge_starts_where_the_docker_command_is_a_separate_package(self) -> None:
        self.start(0)
        self.assertRegex(self.commands(), "docker run .* AUTOSCALER_SIDECAR_INSTANCE_ID=4711 ")

    def test_bridge_has_the_default_release_and_the_space_that_it_needs(self) -> None:
        self.start(0)
        command = next(line for line in self.commands().splitlines() if "docker run --detach" in line)
        tag = command.rpartition(":")[2]
        self.assertIn(f"| `tag` | string | `{tag}` |", (ROOT / "docs/reference/jitsi.md").read_text())
        self.assertIn("--tmpfs /run:size=32M,", command)

    def test_bridge_starts_where_that_package_does_not_exist(self) -> None:
        self.start(0, CLI_PACKAGE="docker.io", FAILING="docker-cli")
        self.assertIn("docker run --detach", self.commands())

    def test_recommended_packages_that_docker_needs_are_installed(self) -> None:
        self.start(0)
        for package in ("apparmor", "ca-certificates"):
            self.assertRegex(self.commands(), f"apt-get install .* {package}")

    def test_buffers_are_raised_before_the_bridge_opens_its_socket(self) -> None:
        self.start(0)
        self.assertRegex(self.commands(), "(?s)sysctl --load=/etc/sysctl.d/20-jvb.conf.*docker run")

    def test_bridge_does_not_start_if_it_could_not_report(self) -> None:
        self.assertIn("cannot reach Roompin", self.start(1, FAILING="AUTOSCALER_URL"))
        self.assertNotIn("--detach", self.commands())

    def test_temporary_failures_are_retried(self) -> None:
        for command in ("apt-get update", "docker.io", "docker-cli", "docker pull", ":8080", ":6000"):
            with self.subTest(command):
                self.start(0, FAILING=command, UNTIL="120")
                self.assertEqual(self.commands().count("docker run --detach"), 1)

    def test_permanent_failure_is_reported_long_before_the_machine_is_deleted(self) -> None:
        for command, message in {
            "docker.io": "cannot install Docker",
            "docker-cli": "cannot install the docker command",
            "docker pull": "cannot pull ghcr.io/jitsi/jvb:",
            ":8080": "cannot start the bridge",
            ":6000": "cannot start the sidecar",
        }.items():
            with self.subTest(command):
                self.assertIn(message, self.start(1, FAILING=command))
                self.assertLess(int((self.directory / "clock").read_text()), 300)
        for command in ("sysctl", "docker run --detach"):
            self.start(1, FAILING=command)
