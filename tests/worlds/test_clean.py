"""How `clean` reports a backup whose history has diverged from the live cluster's."""

import random

from tests.worlds import outage_series
from tests.worlds.builders import off, on, product, say, wiped  # noqa: F401 - pytest finds the fixture by its name


def test_data_withdrawn_by_undo_is_ahead_by_the_writes_since_the_reset() -> None:
    """Its term is higher than that of the recovery after it, which went on from the same data: nothing was begun anew."""
    made = outage_series.serving(3, random.Random("taken out"), 20)
    wiped(made, "n2", "n3")
    assert say(made, "recover").message == "recovered"
    for _ in range(3):  # elections
        off(made, "n1", "n2", "n3")
        on(made, "n1", "n2", "n3")
        made.settle()
    made.client_writes(3)
    run = max(made.host("n1").kept)
    assert say(made, "undo", run=run).code == 0
    assert say(made, "recover").message == "recovered"
    assert "is 3 revisions ahead of the live cluster" in say(made, "clean", run=run).message


def test_undo_is_not_suggested_for_data_that_an_undo_withdrew() -> None:
    """That run is undone already: `undo` would print "Nothing to do". Nor may its data replace the live cluster."""
    made = outage_series.serving(3, random.Random("taken out"), 20)
    wiped(made, "n2", "n3")
    say(made, "recover")
    made.client_writes(3)
    run = max(made.host("n1").kept)
    say(made, "undo", run=run)
    say(made, "recover")
    [(hint, _, _)] = say(made, "clean", run=run).hints
    assert "fleetrecover undo" not in hint
    assert "--accept-loss 3`" in hint and "--replace-living" not in hint
