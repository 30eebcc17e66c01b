"""etcd from its Go modules: what is pinned, which Go will do, one build at a time; and programs that someone gives."""

import os
import re
import subprocess
from pathlib import Path

import pytest

from fleetrecover.errors import InputError
from fleetrecover.lab import gobuild, layout, packages, rke
from fleetrecover.lab.system import LabError

FAKE_GO = """#!/bin/sh
echo "$@" >>{calls}
case "$1" in
  version) {version} ;;
  build) shift; while [ "$1" != -o ]; do shift; done; mkdir -p "$(dirname "$2")"; {build} ;;
esac
"""


@pytest.fixture
def _no_go_build() -> None:
    """Allow builds: these tests have a fake `go`."""


def fake_go(
    directory: Path,
    monkeypatch: pytest.MonkeyPatch,
    *,
    version: str = 'echo "go version go1.99.0 linux/amd64"',
    build: str = 'echo program >"$2"',
) -> Path:
    """A `go` that is found before any other; returns the file in which its calls are noted."""
    go = directory / "bin/go"
    go.parent.mkdir()
    go.write_text(FAKE_GO.format(calls=directory / "calls", version=version, build=build))
    go.chmod(0o755)
    monkeypatch.setenv("PATH", f"{go.parent}:{os.environ['PATH']}")
    return directory / "calls"


class TestModules:
    def test_one_of_each_minor_version_is_pinned(self) -> None:
        assert [rke.parse_version_tuple(version)[:2] for version in gobuild.list_buildable_versions()] == [
            (3, 6),
            (3, 7),
        ]

    @pytest.mark.parametrize("version", gobuild.list_buildable_versions())
    def test_all_programs_are_pinned_to_one_version_with_checksums(self, version: str) -> None:
        folder = gobuild.list_buildable_versions()[version]
        module, sums = (folder / "go.mod").read_text(), (folder / "go.sum").read_text()
        for path in gobuild.PROGRAMS.values():
            assert f"{path} v{version}" in module
            assert f"{path} v{version} h1:" in sums
        assert "replace" not in module
        assert rke.parse_version_tuple(gobuild.parse_go_directive(module)) >= (1, 24)  # `tool` came with it

    def test_the_go_modules_name_no_download_url(self) -> None:
        for file in gobuild.MODULES.rglob("*"):
            assert file.is_dir() or not re.search(r"https?://|proxy\.", file.read_text())


class TestWhichGo:
    def test_missing_go_is_reported_with_what_to_install(self, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
        monkeypatch.setattr("shutil.which", lambda *_, **__: None)
        with pytest.raises(gobuild.NoGo, match="Go is not installed") as caught:
            gobuild.build_etcd(next(iter(gobuild.list_buildable_versions())), tmp_path / "x", print)
        assert "install Go 1." in str(caught.value.hint)
        assert "--etcd-binaries" in str(caught.value.hint)

    def test_an_old_go_is_refused_before_the_build(self, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
        calls = fake_go(tmp_path, monkeypatch, version='echo "go version go1.19.8 linux/amd64"')
        with pytest.raises(gobuild.NoGo, match=r"needs Go 1\.\d+.*but found 1\.19\.8"):
            gobuild.build_etcd(next(iter(gobuild.list_buildable_versions())), tmp_path / "x", print)
        assert "build" not in calls.read_text()

    def test_gos_own_toolchain_version_error_is_passed_on(
        self, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
    ) -> None:
        words = "go: go.mod requires go >= 1.25.0 (running go 1.22.0; GOTOOLCHAIN=local)"
        fake_go(tmp_path, monkeypatch, version=f'echo "{words}" >&2; exit 1')
        with pytest.raises(gobuild.NoGo, match="GOTOOLCHAIN=local"):
            gobuild.build_etcd(next(iter(gobuild.list_buildable_versions())), tmp_path / "x", print)


class TestBuild:
    version = next(iter(gobuild.list_buildable_versions()))

    def test_etcd_is_built_once_and_then_cached(self, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
        calls = fake_go(tmp_path, monkeypatch)
        for _ in range(2):
            gobuild.build_etcd(self.version, tmp_path / "cache/etcd", print)
        built = sorted(path.name for path in (tmp_path / "cache/etcd/usr/bin").iterdir())
        assert built == ["etcd", "etcdctl", "etcdutl"]
        assert calls.read_text().count("build ") == 3
        assert "-mod=readonly" in calls.read_text()

    def test_a_failed_build_leaves_nothing_and_quotes_its_output(
        self, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
    ) -> None:
        fake_go(tmp_path, monkeypatch, build="echo 'no space left' >&2; exit 1")
        with pytest.raises(LabError, match="no space left"):
            gobuild.build_etcd(self.version, tmp_path / "cache/etcd", print)
        assert not (tmp_path / "cache/etcd").exists()

    def test_an_unpinned_version_is_refused_with_a_hint(self, tmp_path: Path) -> None:
        with pytest.raises(InputError, match=r"not 3\.6\.1$") as caught:
            gobuild.build_etcd("3.6.1", tmp_path / "x", print)
        assert "--etcd-binaries" in str(caught.value.hint)


class TestOwnPrograms:
    @pytest.fixture(autouse=True)
    def cache(self, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
        monkeypatch.setenv("FLEETRECOVER_CACHE", str(tmp_path / "cache"))

    def programs(self, directory: Path, says: str = "etcd Version: 3.6.8", *, names: str = "etcd etcdctl") -> Path:
        directory.mkdir()
        for name in names.split():
            (directory / name).write_text(f"#!/bin/sh\necho '{says}'\n")
            (directory / name).chmod(0o755)
        return directory

    def test_supplied_binaries_are_cached_under_their_version(self, tmp_path: Path) -> None:
        label = packages.cache_custom_etcd_build(self.programs(tmp_path / "mine"))
        assert re.fullmatch(r"3\.6\.8\+[0-9a-f]{8}", label)
        assert packages.cache_custom_etcd_build(tmp_path / "mine") == label
        found = packages.fetch_etcd_programs(label, print)
        assert [path.name for path in found.files] == ["etcd", "etcdctl"]
        assert subprocess.run([found.files[0]], capture_output=True, check=True).stdout == b"etcd Version: 3.6.8\n"

    def test_two_builds_of_one_version_get_different_labels(self, tmp_path: Path) -> None:
        one = packages.cache_custom_etcd_build(self.programs(tmp_path / "one"))
        other = packages.cache_custom_etcd_build(self.programs(tmp_path / "other", "etcd Version: 3.6.8\nGit SHA: 1"))
        assert one != other
        assert rke.parse_version_tuple(one) == rke.parse_version_tuple(other) == (3, 6, 8)

    def test_a_build_label_gives_a_valid_image_tag(self) -> None:
        state = layout.build_host_specs("10.77.1.0/24", 1)
        argv = rke.build_etcd_run_argv(state[0], state, "3.6.8+0a1b2c3d")
        (image,) = [word for word in argv if "mirrored-coreos-etcd" in word]
        assert re.fullmatch(r"[a-z/-]+:[\w][\w.-]{0,127}", image)

    def test_incomplete_or_invalid_etcd_binaries_are_refused(self, tmp_path: Path) -> None:
        with pytest.raises(InputError, match="has no etcdctl"):
            packages.cache_custom_etcd_build(self.programs(tmp_path / "half", names="etcd"))
        with pytest.raises(InputError, match="did not report its version"):
            packages.cache_custom_etcd_build(self.programs(tmp_path / "silent", "hello"))

    def test_binaries_that_are_no_longer_cached_are_an_input_error(self) -> None:
        with pytest.raises(InputError, match="no longer cached"):
            packages.fetch_etcd_programs("3.6.8+0a1b2c3d", print)
