"""Let hosts with the same reason, or the same advice, share one finding."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace

from fleetrecover.diagnosis.finding import Finding
from fleetrecover.diagnosis.suggestions import widen_advice_to_hosts
from fleetrecover.errors import strip_host_prefix
from fleetrecover.language import format_text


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
        if finding.advice and not earlier.advice:
            distinct[describe_finding(finding)] = finding
    alike: dict[tuple[str, str], list[Finding]] = {}
    for finding in distinct.values():
        alike.setdefault((_reason_of(finding), _advice_for_any_host(finding)), []).append(finding)
    merged = []
    for same in alike.values():
        finding = _widen_to_hosts(same)
        message = format_text("{}: {}", finding.node, _reason_of(same[0])) if len(same) > 1 else finding.message
        merged.append(replace(finding, message=message))
    return merged


def merge_advice(findings: Sequence[Finding]) -> list[Finding]:
    """Return one finding for each advice. Its `node` lists the hosts that the advice is for."""
    alike: dict[str, list[Finding]] = {}
    for finding in findings:
        # Advice that several hosts have word for word is about the cluster, even if it names one of them.
        is_shared = any(each.advice == finding.advice and each.node != finding.node for each in findings)
        alike.setdefault(finding.advice if is_shared else _advice_for_any_host(finding), []).append(finding)
    return [_widen_to_hosts(same) for same in alike.values()]


def _reason_of(finding: Finding) -> str:
    return strip_host_prefix(finding.node, finding.message) if finding.node else finding.message


def _advice_for_any_host(finding: Finding) -> str:
    return widen_advice_to_hosts(finding.advice, finding.node, ["HOST"])


def _widen_to_hosts(same: Sequence[Finding]) -> Finding:
    first, hosts = same[0], list(dict.fromkeys(each.node for each in same if each.node))
    advice = first.advice
    if any(each.advice != advice for each in same):
        advice = widen_advice_to_hosts(advice, first.node, hosts)
    return replace(first, node=", ".join(hosts) or None, advice=advice)
