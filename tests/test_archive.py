"""The build's check that the archive's binaries load on RHEL 8. `e2e/test_archive.py` runs the archive itself."""

import shutil
import subprocess

import pytest

from scripts import archive
from tests.machine import unavailable

pytestmark = pytest.mark.long


@pytest.fixture
def tree_needing(tmp_path):
    """Return a function that makes a tree with one binary, which needs a symbol of that version from that library."""
    if not (shutil.which("as") and shutil.which("ld") and shutil.which("readelf")):
        unavailable("binutils is not installed")

    def make(library, version):
        (tmp_path / "tree/lib").mkdir(parents=True)
        (tmp_path / "versions").write_text(f"{version} {{ global: offered; }};")
        (tmp_path / "offers.s").write_text(".data\n.globl offered\noffered: .quad 0\n")
        (tmp_path / "needs.s").write_text(".data\n.quad offered\n")
        script = f"""as offers.s -o offers.o; ld -shared -soname {library} --version-script versions offers.o -o {library}
            as needs.s -o needs.o; ld -shared needs.o ./{library} -o tree/lib/module"""
        subprocess.run(["sh", "-ec", script], cwd=tmp_path, check=True)
        return tmp_path / "tree"

    return make


@pytest.mark.parametrize(
    ("library", "version"), [("libc.so.6", "GLIBC_2.28"), ("libc.so.6", "GLIBC_2.3.4"), ("libgcc_s.so.1", "GCC_7.0.0")]
)
def test_a_symbol_that_rhel_8_has_is_accepted(tree_needing, library, version):
    tree = tree_needing(library, version)
    assert archive.read_needs(tree / "lib/module") == archive.Needs([library], [version])
    archive.require_portable_binaries(tree)


@pytest.mark.parametrize(
    ("library", "version"),
    [("libm.so.6", "GLIBC_2.29"), ("libc.so.6", "GLIBC_ABI_DT_RELR"), ("libgcc_s.so.1", "GCC_12.0.0")],
)
def test_a_newer_symbol_fails_the_build(tree_needing, library, version):
    with pytest.raises(SystemExit, match=f"lib/module needs {version}$"):
        archive.require_portable_binaries(tree_needing(library, version))


def test_a_library_fails_the_build_until_it_is_packed(tree_needing, tmp_path):
    tree = tree_needing("libz.so.1", "ZLIB_1.2")
    with pytest.raises(SystemExit, match=r"lib/module needs libz\.so\.1$"):
        archive.require_portable_binaries(tree)
    shutil.copy(tmp_path / "libz.so.1", tree / "lib")
    archive.require_portable_binaries(tree)
