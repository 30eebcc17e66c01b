"""`support RUN`: one archive, without anybody's names."""

import io
import json
import tarfile
from pathlib import Path

import pytest

from fleetrecover.cli import root
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.planning.recovery.planner import make_plan
from fleetrecover.records.documents import diagnosis_document, plan_document
from fleetrecover.records.journal import Journal
from fleetrecover.report.support import build_support_files
from tests.flows.builders import PRIVATE_NAMES, survey_with_private_names

RUN = "r20260101T000000Z-0001"


def test_the_support_archive_is_private_and_redacted(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("FLEETRECOVER_STATE", str(tmp_path / "state"))
    monkeypatch.chdir(tmp_path)
    found = survey_with_private_names()
    told = diagnose(found, RecoverOptions())
    plan = make_plan(found, told, RecoverOptions(), run=RUN, started="2026-01-01T00:00:00Z", tool="t")
    journal = Journal.open("prod", RUN)
    journal.write(
        "begin",
        command="recover",
        cluster="prod",
        survivor=plan.survivor,
        dead=[],
        diagnosis=diagnosis_document(found, told),
        plan=plan_document(found, told, plan),
    )
    journal.write("note", text="10.20.30.2 (muenchen-2) gave no answer")
    journal.write("end", outcome="recovered", report={"members": ["berlin-7"], "left_out": {"muenchen-2": "away"}})
    journal.close()
    assert root.run_command_line(["support", RUN]) == 0
    file = tmp_path / f"fleetrecover-{RUN}.tar.gz"
    assert file.stat().st_mode & 0o777 == 0o600 and str(file.name) in capsys.readouterr().out
    with tarfile.open(fileobj=io.BytesIO(file.read_bytes())) as archive:
        files = {entry.name.partition("/")[2]: archive.extractfile(entry) for entry in archive}
        texts = {name: opened.read().decode() for name, opened in files.items() if opened}
    assert set(texts) == {"README", "journal.jsonl", "report.json", "report.html", "diagnosis.json"}
    names = [name for name in PRIVATE_NAMES if name not in ("deploy", "/home/deploy", "registry.corp.test")]
    for name, text in texts.items():
        assert not [word for word in names if word in text], name
    assert json.loads(texts["diagnosis.json"])["verdict"] == told.verdict.value
    lines = [json.loads(line) for line in texts["journal.jsonl"].splitlines()]
    assert [line["event"] for line in lines] == ["begin", "note", "end"]
    assert lines[0]["survivor"] == lines[0]["diagnosis"]["survivor"]["name"] != plan.survivor
    assert lines[2]["report"]["members"][0] in json.dumps(lines[0]["plan"])


@pytest.mark.parametrize(
    ("written", "shown"),
    [
        ("kube-etcd-10-20-30-2-key.pem", "kube-etcd-198-18-0-1-key.pem"),
        ("kube-etcd-10-99-0-7.pem", "kube-etcd-198-18-0-2.pem"),
        ("/ssl/10.20.30.2.pem etcd10.20.30.2 x.10.20.30.2", "/ssl/198.18.0.1.pem etcd198.18.0.1 x.198.18.0.1"),
        ("10_20_30_2 2.30.20.10.in-addr.arpa", "198_18_0_1 1.0.18.198.in-addr.arpa"),
        ("[FD00:0::2]:2380 kube-etcd-fd00--2.pem", "[2001:db8::2]:2380 kube-etcd-2001-db8--2.pem"),
        ("--data-dir lacks the certificates", "--data-dir lacks the certificates"),
        ("snapshot-2026-01-02-03-04-05 v3.5.16-0", "snapshot-2026-01-02-03-04-05 v3.5.16-0"),
    ],
)
def test_addresses_are_hidden_in_every_spelling_and_ordinary_words_stay(
    tmp_path: Path, written: str, shown: str
) -> None:
    journal = Journal.open("prod", RUN, tmp_path)
    journal.write("begin", command="recover", dead=["10.20.30.2"])
    journal.write("stage", name="certificates", title="")
    journal.write("command", node="berlin", step="KeepData", name="data-dir", shown=written)
    journal.close()
    last = json.loads(build_support_files(journal.path)["journal.jsonl"].splitlines()[-1])
    assert (last["node"], last["name"], last["shown"]) == ("node01", "data-dir", shown)


def test_support_exits_3_for_an_unknown_run(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("FLEETRECOVER_STATE", str(tmp_path))
    assert root.run_command_line(["support", "nothing"]) == 3
