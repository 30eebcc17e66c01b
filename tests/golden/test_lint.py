"""Every script that is sent to a node passes shellcheck as POSIX sh, with the functions and variables that it is given."""

import shutil
import subprocess

import pytest

from tests.golden.builders import scripts
from tests.golden.commands import FILES

INTENDED = {
    "SC1007": "`a= b=` sets both to nothing",
    "SC2034,SC2120": "a script need not use every variable or argument of its library",
    "SC2043,SC2050,SC2157": "a test or loop is constant once its arguments are filled in",
    "SC2221,SC2222": "one refusal of etcd has a case of its own before that for all of them",
    "SC3013": "dash, bash and busybox all have `test -ef`",
}


def shortest_with_each_file():
    """Yield the shortest script that has each file of shell/scripts. Most of the others repeat those files."""
    by_length = sorted(scripts(), key=lambda each: len(each[1]))
    for file in FILES:
        first_line = file.read_text().splitlines()[0]
        yield next((label, script) for label, script in by_length if first_line in script)


@pytest.mark.long
@pytest.mark.skipif(not shutil.which("shellcheck"), reason="needs shellcheck, which `make test` installs")
@pytest.mark.parametrize("chosen", [shortest_with_each_file, pytest.param(scripts, marks=pytest.mark.slow)])
def test_shellcheck_has_no_warning(tmp_path, chosen):
    for label, script in {script: (label, script) for label, script in chosen()}.values():
        (tmp_path / label.replace(" ", "-")).write_text(script)
    options = ["--shell=sh", "--severity=warning", "--format=gcc", f"--exclude={','.join(INTENDED)}"]
    names = sorted(each.name for each in tmp_path.iterdir())
    done = subprocess.run(["shellcheck", *options, *names], cwd=tmp_path, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout) == (0, "")


def test_every_file_is_part_of_a_script_that_is_checked():
    checked = "\n".join(script for _, script in scripts())
    assert [file.name for file in FILES if file.read_text().splitlines()[0] not in checked] == []


def test_the_perl_compiles():
    for file in FILES:
        if file.suffix == ".pl":
            subprocess.run(["perl", "-c", file], check=True, capture_output=True)
