"""Finding types, the order of findings, and suggested commands."""

from importlib import import_module

import pytest

from fleetrecover.checks import kubernetes
from fleetrecover.checks.table import ALL
from fleetrecover.checks.trial import SnapshotTrial, build_trial_check
from fleetrecover.cluster.options import Remedy
from fleetrecover.diagnosis.finding import (
    Finding,
    FindingType,
    Severity,
    find_error_forbidding_remedy,
    sort_by_severity,
)
from fleetrecover.diagnosis.rules.members import AUTH_ENABLED
from fleetrecover.diagnosis.suggestions import add_dead_to_commands, recover_command_with_survivor
from fleetrecover.language import Rerun, _
from fleetrecover.next_steps import as_advice
from tests.sources import modules_of


def test_findings_are_sorted_by_severity_without_duplicates() -> None:
    error, warning, info = (Finding(each, None, "c", "m") for each in (Severity.ERROR, Severity.WARNING, Severity.INFO))
    assert sort_by_severity([info, warning, error, info]) == (error, warning, info)


def test_a_code_is_declared_once():
    with pytest.raises(ValueError, match="'clock' is declared twice"):
        FindingType("clock", Severity.INFO, "another text")


def test_a_variant_has_the_code_and_the_consequences_of_its_type():
    finding = AUTH_ENABLED.with_wording("{node} wants a user", "run `{recover}`").build_finding("n1")
    assert (finding.code, finding.message, finding.advice) == (
        "auth-enabled",
        "n1 wants a user",
        "run `fleetrecover recover`",
    )
    assert find_error_forbidding_remedy("reset", [finding]) is finding
    assert find_error_forbidding_remedy("start", [finding]) is None


def declared_types():
    return [
        value
        for name in modules_of("diagnosis", "checks", "planning", "snapshots")
        for value in vars(import_module(name)).values()
        if isinstance(value, FindingType)
    ]


def test_every_type_names_a_check_and_remedies_that_exist():
    """A misspelt remedy would forbid nothing."""
    rows = {check.name: check for check in (*ALL, kubernetes.CHECK, build_trial_check(SnapshotTrial()))}
    for declared in declared_types():
        assert declared.check == "cluster" or declared.code in rows[declared.check].codes
        assert set(declared.forbids) <= {remedy.value for remedy in Remedy}


def test_dead_hosts_are_added_to_suggested_commands_only():
    nested = _("`{recover}`", recover=recover_command_with_survivor("n1"))
    declared = Rerun(("recover",), ("n2",))
    advice = _("{first}, `{recover}` or `{other}`; {log}", first=nested, other=declared, log="`fleetrecover recover`")
    assert add_dead_to_commands(as_advice(advice), ("old host",)).text == (
        "`fleetrecover recover --survivor n1 --dead 'old host'`, `fleetrecover recover --dead 'old host'` or "
        "`fleetrecover recover --dead n2`; `fleetrecover recover`"
    )
