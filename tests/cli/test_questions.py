"""A slip in an answer costs one line, and only the right answer is a yes."""

import os
import pty
import select
from functools import partial

import pytest

from fleetrecover.cli.questions import ask_until_valid_answer, describe_wrong_cluster_name, describe_wrong_host_list
from fleetrecover.model import Host

SILENT = [Host("node2", "10.0.0.12"), Host("node3", "10.0.0.13", etcd_address="192.168.0.13")]


@pytest.fixture
def answering(monkeypatch):
    """Ask on a terminal. `early` is typed before the first question, and each answer once its question is printed."""
    keyboard, terminal = pty.openpty()

    def ask(objection, *answers, early=""):
        left, said = list(answers), []

        class Screen:
            def write(self, text):
                if text == "? " and left:
                    os.write(keyboard, left.pop(0).encode())

            def flush(self):
                return None

        os.write(keyboard, early.encode())
        while early and not select.select([terminal], [], [], 0.01)[0]:
            continue
        with monkeypatch.context() as patch, open(terminal, closefd=False) as stdin:
            patch.setattr("sys.stdin", stdin)
            patch.setattr("sys.stderr", Screen())
            is_yes = ask_until_valid_answer("? ", objection, said.append)
        assert not left
        return is_yes, said

    yield ask
    os.close(keyboard)
    os.close(terminal)


@pytest.mark.parametrize(
    "answer", ["node2 node3", "node3, node2", "Node2 Node3", "10.0.0.12 192.168.0.13", "node2，node3"]
)
def test_every_silent_host_by_name_or_address_is_a_yes(answering, answer):
    assert answering(partial(describe_wrong_host_list, SILENT), f"{answer}\n") == (True, [])


def test_a_slip_is_named_and_the_question_comes_again(answering):
    assert answering(
        partial(describe_wrong_host_list, SILENT), "node2 ndoe3\n", "node2 10.0.0.12\n", "node2 node3\n"
    ) == (
        True,
        ["ndoe3 is not one of them. Press Enter to cancel.", "That leaves out node3. Press Enter to cancel."],
    )


@pytest.mark.parametrize(
    "objection", [partial(describe_wrong_host_list, SILENT), partial(describe_wrong_cluster_name, "prod")]
)
def test_yes_is_never_the_answer_and_the_third_slip_ends_it(answering, objection):
    is_yes, said = answering(objection, "yes\n", "y\n", "yes\n")
    assert (is_yes, len(said)) == (False, 3)
    assert "Enter" not in said[-1]


@pytest.mark.parametrize("keys", ["\n", "no\n", "\x04"])
def test_enter_no_and_the_end_of_input_cancel_at_once(answering, keys):
    assert answering(partial(describe_wrong_cluster_name, "prod"), keys) == (False, [])


def test_an_enter_from_before_the_question_is_ignored(answering):
    assert answering(partial(describe_wrong_cluster_name, "prod"), "prod\n", early="\n\n") == (True, [])


def test_an_answer_that_was_typed_ahead_counts(answering):
    assert answering(partial(describe_wrong_cluster_name, "prod"), early="\nprod\n") == (True, [])
