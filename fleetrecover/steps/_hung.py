"""The step for a member that runs and does not answer."""

from __future__ import annotations

from dataclasses import dataclass
from typing import ClassVar

from fleetrecover import limits
from fleetrecover.language import _
from fleetrecover.runtime import Runtime
from fleetrecover.steps.base import Explained, Step, build_explanation


@dataclass(frozen=True)
class RestartHung(Step):
    """Restart the instance `name`, unless it answers by now or is loading data. A start would leave it as it is."""

    words: ClassVar[str] = _("restart etcd if it hangs")
    tasks: ClassVar[tuple[str, ...]] = ("start",)
    patience: ClassVar[float] = limits.PEEK

    name: str

    def explain(self, rt: Runtime) -> Explained:
        title = _("restart {name}, which runs but does not answer", name=self.name)
        return build_explanation(title, [rt.restart(self.name)], _("it is not loading data"), _("etcd is running"))
