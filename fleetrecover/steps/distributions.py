"""Steps for k3s and RKE2 servers, which add their etcd member themselves."""

from dataclasses import dataclass
from typing import ClassVar

from fleetrecover import limits
from fleetrecover.language import _
from fleetrecover.runtime import Runtime
from fleetrecover.shell import distributions
from fleetrecover.shell.base import Action
from fleetrecover.steps.base import ActionStep, Explained


@dataclass(frozen=True)
class BackUpServerFiles(ActionStep):
    """Back up the certificates and token of the cluster that a server has founded. `server` is their directory."""

    code: ClassVar[str] = "KeepServerFiles"
    words: ClassVar[str] = _("back up the server's certificates")
    tasks: ClassVar[tuple[str, ...]] = ("keep-data",)

    server: str

    def actions(self, rt: Runtime) -> tuple[Action, ...]:
        return (distributions.back_up_bootstrap_files(self.paths, self.data, self.server),)

    def explain(self, rt: Runtime) -> Explained:
        return self.explain_actions(_("back up the server's certificates, which are another cluster's"), rt=rt)

    def describe_result(self) -> str:
        return self.paths.path_of(distributions.KEPT)


@dataclass(frozen=True)
class Rejoin(ActionStep):
    """Start the service `name` so that it joins the server on `leader`, which answers at `url` and supplies the token."""

    words: ClassVar[str] = _("join and wait for the promotion")
    tasks: ClassVar[tuple[str, ...]] = ("join",)
    timeout: ClassVar[float] = limits.SERVER
    alone: ClassVar[bool] = True

    leader: str
    leader_directory: str
    url: str
    config: str
    service_id: str
    name: str
    restart_policy: str
    peer_urls: tuple[str, ...]

    def actions(self, rt: Runtime) -> tuple[Action, ...]:
        unit = self.service_id.partition("+")[0]
        return (
            distributions.write_join_config(self.config, self.url, unit),
            rt.start_own(self.service_id, self.name, self.restart_policy, self.data),
            distributions.remove_join_config(self.config, unit),
        )

    def explain(self, rt: Runtime) -> Explained:
        return self.explain_actions(
            _("start {name}, which joins {leader} as a learner under a new name", name=self.name, leader=self.leader),
            _("its old member is removed"),
            _("it is a voter, and a linearizable read succeeds there"),
            rt=rt,
        )

    def describe_result(self) -> str:
        return self.name
