"""Words that are translated but have no mark where they are used, listed here for the catalogue."""

from fleetrecover.language.message import N_, NN_

CODES = (
    # verdicts, proofs and severities
    *(
        N_("healthy"),
        N_("degraded"),
        N_("quorum-lost"),
        N_("undetermined"),
        N_("best-available"),
        N_("provably-complete"),
    ),
    *(N_("error"), N_("warning"), N_("info")),
    # outcomes of a run
    *(N_("recovered"), N_("repaired"), N_("restored"), N_("interrupted"), N_("refused"), N_("undone"), N_("cleaned")),
    # states of a snapshot, and effects on a Kubernetes object
    *(N_("damaged"), N_("unreadable"), N_("removed"), N_("reverted")),
    # names and results of checks
    *(N_("members"), N_("ok"), N_("unknown")),
)
"""Stored codes, which are shown with `term` or as a table cell of their own."""

COUNTS = (
    NN_("{count:,} container", "{count:,} containers"),
    NN_("{count:,} error", "{count:,} errors"),
    NN_("{count:,} note", "{count:,} notes"),
    NN_("{count:,} warning", "{count:,} warnings"),
)
"""The nouns that reach `pluralize` only through a variable."""
