"""Let hosts with the same reason, or the same advice, share one finding."""

import re
from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from fleetrecover.diagnosis.finding import Finding
from fleetrecover.diagnosis.suggestions import OnHost
from fleetrecover.errors import strip_host_prefix
from fleetrecover.language import Local, Rerun, format_text
from fleetrecover.language.message import iter_field_values, map_fields
from fleetrecover.next_steps import Advice, CommandForHost, NextStep


def prefix_with_host(host: str | None, text: str) -> str:
    """Put the name of the host that a text is about before it, unless the text has that name.

    >>> prefix_with_host("n3", "member n3 is not healthy"), prefix_with_host("n3", "/ssl/n3.pem has expired")
    ('member n3 is not healthy', 'n3: /ssl/n3.pem has expired')
    """
    if not host or re.search(rf"(?<![\w./-]){re.escape(host)}(?![\w-])", text):
        return text
    return format_text("{}: {}", host, text)


def describe_finding(finding: Finding) -> str:
    return prefix_with_host(finding.node, finding.message)


def merge_similar_findings(findings: Sequence[Finding]) -> list[Finding]:
    """Merge findings that differ only in their host. Of several types that report one fact, the first with advice stays."""
    distinct: dict[str, Finding] = {}
    for finding in findings:
        earlier = distinct.setdefault(describe_finding(finding), finding)
        if finding.next_steps and not earlier.next_steps:
            distinct[describe_finding(finding)] = finding
    alike: dict[tuple[str, Advice], list[Finding]] = {}
    for finding in distinct.values():
        for_any_host = finding.next_steps.map_fields(partial(_widen_field, finding.node, ["HOST"]))
        alike.setdefault((_reason_of(finding), for_any_host), []).append(finding)
    return [_merge_findings(same) if len(same) > 1 else same[0] for same in alike.values()]


def _merge_findings(same: Sequence[Finding]) -> Finding:
    first, hosts = same[0], list(dict.fromkeys(each.node for each in same if each.node))
    if any(each.next_steps != first.next_steps for each in same):
        first = first.with_advice(first.next_steps.map_fields(partial(_widen_field, first.node, hosts)))
    return replace(first, node=", ".join(hosts), message=format_text("{}: {}", ", ".join(hosts), _reason_of(first)))


def _reason_of(finding: Finding) -> str:
    return strip_host_prefix(finding.node, finding.message) if finding.node else finding.message


def steps_of(finding: Finding) -> list[NextStep]:
    """Return the steps of a finding, with its host."""
    hosts = (finding.node,) if finding.node else ()
    return [replace(step, hosts=step.hosts or hosts) for step in finding.next_steps.steps]


def merge_steps(steps: Sequence[NextStep]) -> list[NextStep]:
    """Return one step for those that differ only in their host."""
    alike: dict[str, list[NextStep]] = {}
    for step in steps:
        # A sentence that several hosts have word for word is about the cluster, even if it names one of them.
        is_shared = any(each.sentence == step.sentence and each.hosts != step.hosts for each in steps)
        alike.setdefault(step.sentence if is_shared else _sentence_for_any_host(step), []).append(step)
    return list(map(_merge_steps, alike.values()))


def _sentence_for_any_host(step: NextStep) -> str:
    def hide_host(value: object) -> object:
        if isinstance(value, CommandForHost):
            return "COMMAND"
        if isinstance(value, OnHost) and step.hosts == (value.host.name,):
            return replace(value, host=replace(value.host, address="HOST"))
        return _widen_field(", ".join(step.hosts), ["HOST"], value)

    return map_fields(step.sentence, hide_host) if step.hosts else step.sentence


def _merge_steps(same: Sequence[NextStep]) -> NextStep:
    first, hosts = same[0], tuple(dict.fromkeys(host for each in same for host in each.hosts))

    def widen(value: object) -> object:
        if isinstance(value, CommandForHost):
            fields = (field for each in same for field in iter_field_values(each.sentence))
            return Local(" && ".join(dict.fromkeys(field for field in fields if isinstance(field, CommandForHost))))
        if isinstance(value, OnHost) and first.hosts == (value.host.name,):
            return value.in_loop_over([value.fleet.host(name) for name in hosts])
        return _widen_field(", ".join(first.hosts), hosts, value)

    if all(each.sentence == first.sentence for each in same):
        return replace(first, hosts=hosts)
    return replace(first, sentence=map_fields(first.sentence, widen), hosts=hosts)


def _widen_field(host: str | None, hosts: Sequence[str], value: object) -> object:
    """Return a field of the advice about one host as that of the advice about several."""
    if isinstance(value, Rerun) and host in value.dead:
        return replace(value, dead=(*(name for name in value.dead if name != host), *hosts))
    return ", ".join(hosts) if host and value == host else value


def label_with_hosts(step: NextStep) -> NextStep:
    return replace(step, sentence=prefix_with_host(", ".join(step.hosts), step.sentence))
