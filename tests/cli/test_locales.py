"""Chinese screens have the encoding of a locale such as GBK, and documents are valid UTF-8 in every locale."""

import io
import json
import os
import subprocess
import sys
import tomllib
from contextlib import nullcontext
from pathlib import Path
from types import SimpleNamespace

import pytest

from fleetrecover.cli.subcommands import tools
from tests.machine import unavailable

pytestmark = pytest.mark.slow

RKE = "nodes: [{address: 127.0.0.1, role: [etcd], hostname_override: n1}]\n"
GBK, LATIN = {"LANG": "zh_CN.GBK"}, {"LANG": "en_US.ISO-8859-1"}
WITHOUT_CODEC = {"LANG": "zh_TW.EUC-TW"}


@pytest.fixture(scope="module")
def locales(tmp_path_factory):
    directory = tmp_path_factory.mktemp("locales")
    for name in (GBK["LANG"], LATIN["LANG"], WITHOUT_CODEC["LANG"]):
        language, charset = name.split(".")
        if not Path("/usr/share/i18n/locales", language).exists():
            unavailable("the package locales")
        subprocess.run(["localedef", "-i", language, "-f", charset, directory / name], check=True)
    return directory


@pytest.fixture
def program(locales, tmp_path):
    def run(variables, *words):
        environment = {"PATH": os.defpath, "HOME": str(tmp_path), "LOCPATH": str(locales), **variables}
        argv = [sys.executable, "-m", "fleetrecover", *words]
        return subprocess.run(argv, env=environment, cwd=tmp_path, capture_output=True, check=False)

    return run


@pytest.mark.parametrize(
    ("variables", "encoding"),
    [
        (GBK, "gbk"),
        ({"LC_ALL": "C"}, "utf-8"),
        (GBK | {"PYTHONIOENCODING": "utf-8"}, "utf-8"),
        (WITHOUT_CODEC, "utf-8"),
    ],
)
def test_chinese_screens_have_the_encoding_of_their_reader(program, variables, encoding):
    assert "集群".encode(encoding) in program(variables, "--lang", "zh", "--help").stdout
    assert "找不到清单".encode(encoding) in program(variables, "--lang", "zh", "hosts").stderr


@pytest.mark.parametrize("variables", [GBK, LATIN, {"LC_ALL": "C", "PYTHONIOENCODING": "ascii"}])
def test_json_and_toml_stay_valid_in_a_locale_that_is_not_utf_8(program, tmp_path, variables):
    (tmp_path / "c.yml").write_text("cluster_name: é生产\n" + RKE, encoding="utf-8")
    (tmp_path / "hosts.toml").write_text('cluster = "é生产😀"', encoding="utf-8")
    drafted = program(variables, "init", "--from", "c.yml", "-o", "-")
    assert "é生产" in drafted.stdout.decode()
    assert tomllib.loads(drafted.stdout.decode())["hosts"]
    refused = program(variables, "hosts", "--json")
    assert refused.returncode == 3
    assert "é生产😀" in str(json.loads(refused.stdout.decode()))


@pytest.mark.parametrize(("variables", "name"), [(LATIN, "zürich.toml"), (GBK, "生产.toml")])
def test_a_printed_path_keeps_its_bytes_on_an_english_screen(program, variables, name):
    assert name.encode() in program(variables, "hosts", "--lang", "en", "--inventory", name).stderr


def test_run_config_prints_the_nodes_bytes_on_a_gbk_terminal(monkeypatch):
    command = "docker run --volume /srv/数据:/d etcd\n"
    monkeypatch.setattr(tools, "open_fleet", lambda host: nullcontext((None, None)))
    monkeypatch.setattr(tools, "read_run_config", lambda *_: SimpleNamespace(command=command, like="", name="etcd"))
    monkeypatch.setattr(tools.settings, "json", False)
    monkeypatch.setattr(sys, "stdout", io.TextIOWrapper(io.BytesIO(), "gbk"))
    tools.run_config("n1")
    sys.stdout.flush()
    assert sys.stdout.buffer.getvalue() == command.encode()
