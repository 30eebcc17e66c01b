"""A file arrives as it is, crosses the link compressed if it can, and is bounded after unpacking too."""

import gzip
import io
import random
from dataclasses import replace

import pytest

from fleetrecover.errors import FormatError
from fleetrecover.survey.download import download_file
from fleetrecover.survey.reader import NodeReader
from tests.fakes.local import LocalTransport
from tests.fakes.surveys import node
from tests.shell.shells import EACH_SHELL

TEXT = b"a database page" * 300_000


class Link(LocalTransport):
    answer = None

    def run(self, host, command, sent):
        result = super().run(host, command, sent)
        self.moved = len(result.stdout)
        return replace(result, stdout=self.answer or result.stdout)


def download(link, path, size):
    download_file(NodeReader(node(1).host, link), str(path), size, sink := io.BytesIO())
    return sink.getvalue()


@pytest.mark.parametrize("shell", EACH_SHELL)
def test_only_a_file_that_shrinks_is_compressed(tmp_path, shell):
    link, file = Link(shell), tmp_path / "it's a file"
    for content in (b"", b"z", random.Random(1).randbytes(600_000)):
        assert download(link, file, file.write_bytes(content)) == content
        assert link.moved == len(content) + 1
    assert download(link, file, file.write_bytes(TEXT)) == TEXT
    assert link.moved < len(TEXT) / 10


@pytest.mark.parametrize(
    ("stream", "reason"),
    [(gzip.compress(TEXT), "more than the limit"), (gzip.compress(b"a")[:-2], "truncated"), (b"garbage", "damaged")],
    ids=["bomb", "cut", "garbage"],
)
def test_an_odd_stream_is_an_error(tmp_path, stream, reason):
    link = Link()
    link.answer = b"z" + stream
    with pytest.raises(FormatError, match=reason):
        download(link, tmp_path / "a", (tmp_path / "a").write_bytes(b"a"))


def test_a_missing_file_is_an_error(tmp_path):
    with pytest.raises(FormatError, match="No such file"):
        download(Link(), tmp_path / "a", 1)
