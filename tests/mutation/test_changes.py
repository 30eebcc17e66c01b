"""`--since` takes the lines that a change has added or altered."""

import subprocess
from pathlib import Path

import pytest

from tests.mutation.changes import changed_lines


def test_altered_added_and_untracked_lines_count_and_deleted_ones_do_not(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    edited, same, new = files = [Path(name) for name in ("edited.py", "same.py", "new.py")]
    edited.write_text("a\nb\nc\nd\ne\n")
    same.write_text("a\n")
    author = ["-c", "user.name=test", "-c", "user.email=test@example.invalid"]
    for words in (["init", "-q"], ["add", "."], [*author, "commit", "-qm", "first"]):
        subprocess.run(["git", *words], check=True)
    edited.write_text("A\nb\nd\ne\nf\ng\n")
    new.write_text("a\nb\n")
    assert changed_lines("HEAD", files) == {edited: {1, 5, 6}, same: set(), new: {1, 2}}
    with pytest.raises(SystemExit, match="no-such-commit"):
        changed_lines("no-such-commit", files)
