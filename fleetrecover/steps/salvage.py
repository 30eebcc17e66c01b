"""The step that assembles a damaged survivor's data from a pair, as the source of a reseed."""

from dataclasses import dataclass
from typing import ClassVar

from fleetrecover.etcd.pair import DataPair
from fleetrecover.language import _
from fleetrecover.runtime import Runtime
from fleetrecover.shell import salvage
from fleetrecover.shell.syntax import quote
from fleetrecover.steps.base import Explained, Step


@dataclass(frozen=True)
class AssemblePair(Step):
    """Assemble `salvaged/` from the pair's base and the WAL in `original/`.

    `source` is the run's `original/` on the host of the base, where that is a member's database. `need` is in bytes.
    """

    words: ClassVar[str] = _("assemble a database and the WAL")
    moves: ClassVar[bool] = True

    pair: DataPair
    source: str
    need: int

    def explain(self, rt: Runtime) -> Explained:
        base = self.pair.base
        copy = _("copy {base} to {path}/member/snap/db", base=base.label, path=self.paths.path_of(salvage.SCRATCH))
        commands = (
            salvage.create_salvage_dirs(self.paths, self.need).command.display_text,
            copy,
            salvage.assemble_salvaged_data(self.paths, self.pair, self.need).command.display_text,
        )
        return Explained(
            _("assemble a copy from {base} and its WAL", base=base.label),
            commands,
            _("{need:,.0f} MB and a margin are free", need=self.need / 1e6),
            _("the database has the SHA-256 of the file that was checked"),
            _("rm -rf {part} (only a copy)", part=quote(self.paths.path_of(salvage.PART))),
            outline=(copy,),
        )
