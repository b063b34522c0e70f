"""Releases a copy of the working tree with the real workflow, and checks what was published. See .ci/test/release.

The packaging tools, Helm and the registry are real. The compiler, Docker, Cosign and GitHub are replaced by stand_ins.py.
"""

import json
import os
import re
import shutil
import socket
import subprocess
import tarfile
import tempfile
import time
import tomllib
from contextlib import contextmanager
from pathlib import Path

import yaml
from apt_repository import check_repository
from runner import REPOSITORY, ROOT, StepFailed, run_workflow
from stand_ins import PLATFORMS, REGISTRY, USER, digest, pull

# The bcrypt hash of stand_ins.TOKEN.
TOKEN_HASH = "$2b$04$oXYmWrjJO44gRutN1EV2iOcU6wHavhFot2KkcyKZbLodfx/JxxXsO"
IMAGE, CHART = f"{REGISTRY}/example/roompin", f"{REGISTRY}/example/charts/roompin"
# A prerelease is the harder case, because its packages have the suffix in another place.
VERSION = "9.8.7-rc.1"
COMMIT_DATE, DEBIAN_VERSION = "2020-01-02T03:04:05Z", "9.8.7-20200102030405.g{commit}.rc.1"
# Besides Cargo.toml and the changelog, these files contain the version.
VERSIONED = [
    "deploy/helm/roompin/Chart.yaml",
    "deploy/kustomize/controller/kustomization.yaml",
    "deploy/install.yaml",
    "deploy/shard/roompin_feed.lib.lua",
]


def run(*command, cwd=None):
    return subprocess.run(command, cwd=cwd, check=True, stdout=subprocess.PIPE, text=True).stdout


@contextmanager
def registry(directory):
    (directory / "htpasswd").write_text(f"{USER}:{TOKEN_HASH}\n")
    config = {
        "version": "0.1",
        "storage": {"filesystem": {"rootdirectory": str(directory / "registry")}},
        "http": {"addr": REGISTRY},
        "auth": {"htpasswd": {"realm": "dry-run", "path": str(directory / "htpasswd")}},
    }
    (directory / "registry.yaml").write_text(yaml.safe_dump(config))
    log = directory / "registry.log"
    with log.open("w") as output:
        server = subprocess.Popen(["docker-registry", "serve", directory / "registry.yaml"], stdout=output, stderr=output)
    try:
        host, port = REGISTRY.split(":")
        deadline = time.monotonic() + 60
        while True:
            with socket.socket() as probe:
                if probe.connect_ex((host, int(port))) == 0:
                    break
            assert server.poll() is None and time.monotonic() < deadline, log.read_text()
            time.sleep(0.05)
        yield
    finally:
        server.kill()
        server.wait()


def commit(origin, *tags):
    git = ["git", "-c", "user.name=Test", "-c", "user.email=test@example.org"]
    run(*git, "add", "--all", "--force", cwd=origin)
    run(*git, "commit", "--quiet", "--message", "Release", cwd=origin)
    for tag in tags:
        run(*git, "tag", "--force", "--message", tag, tag, cwd=origin)


def copy_working_tree(origin):
    for name in run("git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", cwd=ROOT).split("\0"):
        if (ROOT / name).is_file():
            (origin / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, origin / name, follow_symlinks=False)
    # The developer's own settings, such as commit signing, must not apply to the copy.
    os.environ.update(GIT_CONFIG_GLOBAL=os.devnull, GIT_CONFIG_NOSYSTEM="1", GIT_COMMITTER_DATE=COMMIT_DATE)
    run("git", "init", "--quiet", cwd=origin)


def set_version(path, old):
    pattern = rf'(?m)((?:^version = |^local VERSION = |^version: |^appVersion: |newTag: |/roompin:)"?){re.escape(old)}\b'
    path.write_text(re.sub(pattern, rf"\g<1>{VERSION}", path.read_text()))


def set_changelog_heading(origin: Path, heading: str) -> None:
    changelog = origin / "CHANGELOG.md"
    changelog.write_text(re.sub(r"(?m)^## .*", f"## {heading}", changelog.read_text(), count=1))


def expect_refusal(origin, tag, state, *messages):
    try:
        run_workflow(origin, tag, state)
    except StepFailed as failure:
        assert all(message in str(failure) for message in messages), failure
        assert not list(state.glob("*/workspace/target/release")), "the versions were checked only after the build"
    else:
        raise AssertionError(f"{tag} was released")


def check_files(release: Path, debian_version: str) -> None:
    expected = {f"roompin-{VERSION}.tgz", "install.yaml", f"roompin-shard_{debian_version}_all.deb"}
    expected |= {"InRelease", "Packages", "roompin.sources", f"roompin-manual-{VERSION}.tar.gz"}
    for platform, machine in PLATFORMS.items():
        suffix = f"{VERSION}-{machine}"
        expected |= {f"{name}_{debian_version}_{platform.removeprefix('linux/')}.deb" for name in ("roompin", "roompin-machines")}
        expected |= {f"roompin-{suffix}.tar.gz", f"roompin-image-{suffix}.tar.gz"}
        for program in ("proxy", "controller"):
            expected |= {f"roompin-{program}-{suffix}.debug", f"roompin-{program}-{suffix}.cdx.json"}
            bom = json.loads((release / f"roompin-{program}-{suffix}.cdx.json").read_text())
            assert bom["metadata"]["component"]["name"] == program and bom["components"]
    actual = {file.name for file in release.iterdir()}
    assert actual == expected | {"SHA256SUMS", "SHA256SUMS.sigstore.json"}, actual ^ expected
    verified = run("sha256sum", "--check", "--strict", "SHA256SUMS", cwd=release)
    assert {line.removesuffix(": OK") for line in verified.splitlines()} == expected, verified
    signature = json.loads((release / "SHA256SUMS.sigstore.json").read_text())
    assert signature["digest"] == digest((release / "SHA256SUMS").read_bytes())


def check_manual(root):
    manual = root / "usr/share/doc/roompin"
    for page in (ROOT / "docs").rglob("*.md"):
        assert (manual / page.relative_to(ROOT / "docs")).is_file(), f"{page} is not packaged"
    assert (manual / "README.md").read_text().startswith("# Roompin\n"), "the index has replaced the README"
    assert json.loads((manual / "roompin.schema.json").read_text())["properties"]["shards"]
    for name in ("alerts.yaml", "dashboards/roompin-proxy.json", "dashboards/roompin-controller.json"):
        assert "roompin_" in (manual / name).read_text(), name

    for page in manual.rglob("*.md"):
        prose = re.sub(r"(?s)```.*?```", "", page.read_text())
        for link in re.findall(r"\]\(([^)#:\s]+)[#)]", prose):
            assert (page.parent / link).exists(), f"{page.relative_to(manual)} has a broken link to {link}"


def check_packages(release: Path, state: Path, debian_version: str, short_hash: str) -> None:
    for package in release.glob("*.deb"):
        assert run("dpkg-deb", "--field", package, "Version").strip() == debian_version, package

    for platform, machine in PLATFORMS.items():
        architecture = platform.removeprefix("linux/")
        package = release / f"roompin_{debian_version}_{architecture}.deb"
        assert run("dpkg-deb", "--field", package, "Architecture").strip() == architecture
        from_package, from_archive = state / f"deb-{machine}", state / f"tar-{machine}"
        run("dpkg-deb", "--extract", package, from_package)
        run("dpkg-deb", "--extract", release / f"roompin-machines_{debian_version}_{architecture}.deb", from_package)
        from_archive.mkdir()
        run("tar", "-xf", release / f"roompin-{VERSION}-{machine}.tar.gz", "-C", from_archive)
        settings = {path.name for path in (from_archive / "etc").rglob("*") if path.is_file()}
        assert settings == {"environment.example", "groups.json.example"}, settings
        for root in (from_package, from_archive):
            for program, training in (("roompin-proxy", "trained"), ("roompin-controller", "untrained")):
                build = f"built for {machine}, dist, {training}, commit {short_hash}."
                assert build.encode() in (root / "usr/bin" / program).read_bytes(), build
                assert run(root / "usr/bin" / program, "--version").startswith(program)
            check_manual(root)


def check_registry(release, state):
    index, chart = pull(f"{IMAGE}:{VERSION}"), pull(f"{CHART}:{VERSION}")
    images = json.loads(index)["manifests"]
    assert {"{os}/{architecture}".format(**image["platform"]) for image in images} == PLATFORMS.keys()
    assert json.loads(chart)["layers"][0]["digest"] == digest((release / f"roompin-{VERSION}.tgz").read_bytes())
    expected = {f"{IMAGE}@{digest(index)}", f"{CHART}@{digest(chart)}", *(f"{IMAGE}@{image['digest']}" for image in images)}
    assert set((state / "signed").read_text().split()) == expected


def check_manifests(release):
    chart = release / f"roompin-{VERSION}.tgz"
    rendered = run(ROOT / "target/helm-cli/bin/helm", "template", "--kube-version", "1.34.0", "roompin", chart)
    for text in (rendered, (release / "install.yaml").read_text()):
        # The controller's own image, and the one that it uses for proxies.
        assert re.findall(r"[\w./:-]+/roompin:[\w.-]+", text) == [f"{IMAGE}:{VERSION}"] * 2
    with tarfile.open(chart) as archive:
        assert "roompin/charts/crds/crds/jitsis.yaml" in archive.getnames()
    contents = run("tar", "--extract", "--to-stdout", "--file", chart)
    assert set(re.findall(r"github.com/(\S+?)/blob/HEAD/docs", contents)) == {REPOSITORY}


def main():
    with tempfile.TemporaryDirectory() as temporary, registry(Path(temporary)):
        directory, tag = Path(temporary), f"v{VERSION}"
        origin, state = directory / "origin", directory / "release"
        copy_working_tree(origin)
        old = tomllib.loads((origin / "Cargo.toml").read_text())["workspace"]["package"]["version"]

        set_version(origin / "Cargo.toml", old)
        run("cargo", "update", "--quiet", "--workspace", "--offline", cwd=origin)
        commit(origin, tag)
        expect_refusal(origin, tag, directory / "stale-manifests", *VERSIONED, "CHANGELOG.md")

        for name in VERSIONED:
            set_version(origin / name, old)
        set_changelog_heading(origin, f"{VERSION} (unreleased)")
        commit(origin, tag)
        expect_refusal(origin, tag, directory / "unreleased", "CHANGELOG.md", "release date")

        set_changelog_heading(origin, f"{VERSION} (2020-01-02)")
        commit(origin, tag)
        expect_refusal(origin, tag, directory / "other-name", f".ci/packaging/set-repository {REPOSITORY}")

        run(origin / ".ci/packaging/set-repository", REPOSITORY)
        # A commit can have several tags. Only the one that was pushed counts.
        commit(origin, tag, "v1.0.0")
        expect_refusal(origin, "v1.0.0", directory / "wrong-tag", "Cargo.toml")

        run_workflow(origin, tag, state)
        release = state / "releases" / tag
        short_hash = run("git", "rev-parse", "HEAD", cwd=origin)[:8]
        debian_version = DEBIAN_VERSION.format(commit=short_hash)
        check_files(release, debian_version)
        check_packages(release, state, debian_version, short_hash)
        check_registry(release, state)
        check_manifests(release)
        check_repository(release, state)
        page = run("git", "show", "gh-pages:replace-haproxy.html", cwd=origin)
        assert f"github.com/{REPOSITORY}/blob/{tag}/deploy/" in page, "the site does not link to the release's sources"
    print("The dry run of the release passed.")


if __name__ == "__main__":
    main()
