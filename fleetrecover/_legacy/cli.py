"""The manual page and shell completion, as released: without the program as an argument."""

from __future__ import annotations

import sys

from fleetrecover.cli import manpage
from fleetrecover.cli.root import build_click_group
from fleetrecover.errors import UsageError


def all_entries() -> list[manpage.ManualEntry]:
    """Return the manual's entry for every command."""
    return manpage.list_manual_entries(build_click_group())


def page() -> str:
    """Return the manual page."""
    return manpage.render_man_page(build_click_group())


def completion(shell: str) -> str:
    """Return the completion script for a shell."""
    return manpage.render_completion_script(build_click_group(), shell)


def print_completion(shell: str) -> None:
    """Print the completion script for a shell."""
    if shell not in manpage.SHELLS:
        raise UsageError(f"{shell}: no completion is made for it", hint=f"one of {', '.join(manpage.SHELLS)}")
    sys.stdout.write(completion(shell))


def print_manual() -> None:
    """Print the manual page."""
    sys.stdout.write(page())
