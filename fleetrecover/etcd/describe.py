"""An Inspection as JSON, for programs, and as text, for people."""

from typing import Any

from fleetrecover.etcd.bbolt import DbFacts
from fleetrecover.etcd.local import Inspection
from fleetrecover.etcd.log import Broken, Log
from fleetrecover.etcd.membership import Configuration, Member, hex_id
from fleetrecover.etcd.snapshot import SnapshotFacts
from fleetrecover.language import _, format_text, join_text

# ---------------------------------------------------------------------------------------------------------------------
# As JSON


def inspection_to_json(inspection: Inspection) -> dict[str, Any]:
    """A dict for `json.dumps`. Ids are hexadecimal strings, as etcd's tools show them; sizes are bytes."""
    out: dict[str, Any] = {"path": str(inspection.path), "kind": inspection.kind, "sound": inspection.is_intact}
    if inspection.packed:
        out["packed"] = inspection.packed
    if inspection.log is not None:
        out["log"] = (
            _broken_to_json(inspection.log) if isinstance(inspection.log, Broken) else _log_to_json(inspection.log)
        )
    if inspection.db is not None:
        out["db"] = _broken_to_json(inspection.db) if isinstance(inspection.db, Broken) else _db_to_json(inspection.db)
    if inspection.snap is not None:
        snap = inspection.snap
        out["snap"] = {"term": snap.term, "index": snap.index, **_configuration_to_json(snap.configuration)}
    if inspection.snapshot is not None:
        facts = inspection.snapshot
        out["snapshot"] = {
            "size": facts.size,
            "checksum": {
                "present": facts.checksum.present,
                "sound": facts.checksum.sound,
                "sha256": facts.checksum.sha256,
            },
        }
        if facts.status is not None:
            out["snapshot"]["status"] = {
                "hash": facts.status.hash,
                "revision": facts.status.revision,
                "totalKey": facts.status.total_keys,
                "totalSize": facts.status.total_size,
            }
    if inspection.wal_db_inconsistency:
        out["contradiction"] = inspection.wal_db_inconsistency
    if inspection.damage:
        out["damage"] = inspection.damage
    return out


def _broken_to_json(broken: Broken) -> dict[str, Any]:
    return {"broken": broken.reason, "source": broken.source, "offset": broken.offset}


def _member_to_json(member: Member) -> dict[str, Any]:
    return {
        "id": hex_id(member.id),
        "name": member.name,
        "peerURLs": list(member.peer_urls),
        "clientURLs": list(member.client_urls),
        "learner": member.learner,
    }


def _configuration_to_json(configuration: Configuration) -> dict[str, Any]:
    return {
        "members": [_member_to_json(member) for member in configuration.members],
        "voters": sorted(map(hex_id, configuration.voters)),
        "learners": sorted(map(hex_id, configuration.learners)),
        "removed": sorted(map(hex_id, configuration.removed)),
        "clusterVersion": configuration.cluster_version,
    }


def _log_to_json(log: Log) -> dict[str, Any]:
    state = log.hard_state
    torn = log.torn
    return {
        "nodeId": hex_id(log.node_id),
        "clusterId": hex_id(log.cluster_id),
        "hardState": {"term": state.term, "vote": hex_id(state.vote), "commit": state.commit},
        "last": {"term": log.last.term, "index": log.last.index},
        "snapshot": {"term": log.snapshot.term, "index": log.snapshot.index, "file": log.snap_name},
        "terms": [{"term": run.term, "first": run.first, "last": run.last} for run in log.terms],
        "aboveCommit": dict(log.above_commit),
        "configuration": _configuration_to_json(log.configuration),
        "configurationAtEnd": _configuration_to_json(log.configuration_at_end),
        "confChangesAboveCommit": [
            {
                "index": change.index,
                "action": change.action,
                "id": hex_id(change.member_id),
                "rejected": change.rejected,
            }
            for change in log.conf_changes_above_commit
        ],
        "segments": list(log.segments),
        "tail": {"segment": log.tail.segment, "offset": log.tail.offset},
        "torn": {"segment": torn.segment, "offset": torn.offset, "reason": torn.reason, "residue": torn.residue}
        if torn
        else None,
        "unusableSnaps": [{"file": name, "reason": reason} for name, reason in log.unusable_snaps],
        "complete": log.complete,
    }


def _db_to_json(db: DbFacts) -> dict[str, Any]:
    return {
        "pageSize": db.page_size,
        "txid": db.txid,
        "size": db.size,
        "consistentIndex": db.consistent_index,
        "term": db.term,
        "revision": db.revision,
        "compactRevision": db.compact_revision,
        "members": [_member_to_json(member) for member in db.members],
        "removed": sorted(map(hex_id, db.removed)),
        "clusterVersion": db.cluster_version,
        "storageVersion": db.storage_version,
        "downgrade": db.downgrade,
        "alarms": [{"id": hex_id(alarm.member_id), "alarm": alarm.kind} for alarm in db.alarms],
        "authEnabled": db.auth_enabled,
        "stable": db.stable,
    }


# ---------------------------------------------------------------------------------------------------------------------
# As text


def describe_inspection(inspection: Inspection) -> str:
    """Several lines for a person, without a trailing line feed."""
    packed = _(", packed ({packed})", packed=inspection.packed) if inspection.packed else ""
    lines = [format_text("{}: {}{}", inspection.path, inspection.kind, packed)]
    if isinstance(inspection.log, Broken):
        lines += _format_damage_lines(_("log"), inspection.log)
    elif inspection.log is not None:
        lines += _format_wal_lines(inspection.log)
    if inspection.snap is not None:
        lines.append(
            _("  covers      up to term {term}, index {index}", term=inspection.snap.term, index=inspection.snap.index)
        )
        lines += _format_configuration_lines(inspection.snap.configuration)
    if isinstance(inspection.db, Broken):
        lines += _format_damage_lines(_("database"), inspection.db)
    elif inspection.db is not None:
        lines += _format_db_lines(inspection.db)
    if inspection.snapshot is not None:
        lines += _format_snapshot_lines(inspection.snapshot)
    if inspection.wal_db_inconsistency:
        lines.append(_("  WRONG       {contradiction}", contradiction=inspection.wal_db_inconsistency))
    reasons = [part.reason for part in (inspection.log, inspection.db) if isinstance(part, Broken)]
    if inspection.damage and not any(reason in inspection.damage for reason in reasons):
        lines.append(_("  DAMAGED     its {damage}", damage=inspection.damage))
    return join_text("\n", lines)


def _format_damage_lines(what: str, broken: Broken) -> list[str]:
    place = (
        broken.source
        if broken.offset is None
        else _("{source} at offset {offset}", source=broken.source, offset=broken.offset)
    )
    return [
        _("  {subject:<11} DAMAGED and unusable: {reason} ({place})", subject=what, reason=broken.reason, place=place)
    ]


def _format_wal_lines(log: Log) -> list[str]:
    state = log.hard_state
    behind = log.last.index - state.commit
    lines = [
        _(
            "  member      {log_node_id} of cluster {log_cluster_id}",
            log_node_id=hex_id(log.node_id),
            log_cluster_id=hex_id(log.cluster_id),
        ),
        _("  log ends    at term {term}, index {index}", term=log.last.term, index=log.last.index),
        _("  commit      {commit}", commit=state.commit)
        + (_(", {behind} behind the last entry", behind=behind) if behind else _(", the last entry")),
        _(
            "  hard state  term {term}, vote {member_id}",
            term=state.term,
            member_id=hex_id(state.vote) if state.vote else _("none"),
        ),
    ]
    if log.above_commit:
        entries = ", ".join(f"{count} {kind}" for kind, count in log.above_commit.items())
        lines.append(_("  above it    {entries}", entries=entries))
    if log.snapshot.index:
        where = log.snap_name or _("WAL record only, no .snap file")
        lines.append(_("  snapshot    at index {index} ({location})", index=log.snapshot.index, location=where))
    lines += [_("  unusable    {name}: {reason}", name=name, reason=reason) for name, reason in log.unusable_snaps]
    if log.torn:
        lines.append(
            _(
                "  torn        {segment} from offset {offset} on, {residue} bytes; etcd repairs this",
                segment=log.torn.segment,
                offset=log.torn.offset,
                residue=log.torn.residue,
            )
        )
    if not log.complete:
        lines.append(_("  incomplete  earlier segments were not read, so the membership may be incomplete"))
    return lines + _format_membership_lines(log)


def _format_membership_lines(log: Log) -> list[str]:
    lines = _format_configuration_lines(log.configuration)
    for change in log.conf_changes_above_commit:
        note = _(", which etcd ignores: {rejected}", rejected=change.rejected) if change.rejected else ""
        lines.append(
            _(
                "  uncommitted {action} {member_id} at index {index}{note}",
                action=change.action,
                member_id=hex_id(change.member_id),
                index=change.index,
                note=note,
            )
        )
    return lines


def _format_configuration_lines(configuration: Configuration) -> list[str]:
    lines = []
    for member in configuration.members:
        role = _("voter") if member.id in configuration.voters else "learner"
        if member.id not in configuration.voters | configuration.learners:
            role = _("not in the Raft configuration")
        lines.append(
            format_text(
                "  {:<11} {} {} {}",
                role,
                hex_id(member.id),
                member.name or _("(never started)"),
                ",".join(member.peer_urls),
            )
        )
    known = {member.id for member in configuration.members}
    lines += [
        _("  voter       {member_id} (not a member)", member_id=hex_id(each))
        for each in sorted(configuration.voters)
        if each not in known
    ]
    if configuration.removed:
        lines.append(_("  removed     ") + ", ".join(hex_id(each) for each in sorted(configuration.removed)))
    return lines


def _format_db_lines(db: DbFacts) -> list[str]:
    compacted = (
        _("compacted at {compact_revision}", compact_revision=db.compact_revision)
        if db.compact_revision >= 0
        else _("never compacted")
    )
    lines = [
        _(
            "  database    revision {revision}, {compacted}, {size} bytes in use",
            revision=db.revision,
            compacted=compacted,
            size=db.size,
        ),
        _("  applied     up to index {consistent_index}", consistent_index=db.consistent_index),
    ]
    if db.cluster_version:
        lines.append(_("  version     {version}", version=db.version))
    if db.downgrade:
        lines.append(_("  DOWNGRADE   to {downgrade} is enabled", downgrade=db.downgrade))
    lines += [
        _("  ALARM       {kind} on {member_id}", kind=alarm.kind, member_id=hex_id(alarm.member_id))
        for alarm in db.alarms
    ]
    if db.auth_enabled:
        lines.append(_("  auth        enabled"))
    if not db.stable:
        lines.append(_("  changing    etcd wrote to the file during the read; the numbers may be inconsistent"))
    return lines


def _format_snapshot_lines(facts: SnapshotFacts) -> list[str]:
    checksum = facts.checksum
    if not checksum.present:
        verdict = _("none: a bare database, which `{snapshot_restore}` accepts")
    else:
        verdict = (
            _("{sha256} matches", sha256=checksum.sha256)
            if checksum.sound
            else _("DOES NOT MATCH: the file is damaged")
        )
    lines = [_("  checksum    {verdict}", verdict=verdict)]
    if facts.status is not None:
        status = facts.status
        lines.append(
            _(
                "  contents    hash {hash:08x}, {total_keys} keys, {total_size} bytes",
                hash=status.hash,
                total_keys=status.total_keys,
                total_size=status.total_size,
            )
        )
    return lines
