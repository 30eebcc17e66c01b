"""Check that the members reach a joiner's peer port. Otherwise it would get no data, and as a voter block every write."""

import threading
from collections.abc import Sequence

from fleetrecover import limits, steps as s
from fleetrecover.apply.driver import Driver
from fleetrecover.cluster.instances import own_container
from fleetrecover.cluster.members import host_of_url, port_of_url
from fleetrecover.errors import CommandFailed
from fleetrecover.language import _
from fleetrecover.remote import probe_hosts
from fleetrecover.shell.evidence import probe_tcp_ports
from fleetrecover.shell.peer_port import listen_on_port


def require_peer_port_reachable(driver: Driver, step: s.AddMember) -> None:
    """Raise CommandFailed if a member is seen not to reach the joiner. A port that cannot be tested gets a note."""
    address, port = host_of_url(step.peer_urls[0]), port_of_url(step.peer_urls[0])
    if not _can_test_port(driver, step, address, port):
        _report_untested_port(driver, step, port, _("it is published or forwarded, or has an IPv6 address"))
        return
    members = _query_member_hosts(driver, step)
    # A firewall that rejects answers like a port on which nothing listens yet, so something has to listen there.
    listened: list[bool | None] = []
    listener = threading.Thread(
        target=lambda: listened.append(driver.try_run_probe(step.node, listen_on_port(port, len(members)))), daemon=True
    )
    listener.start()

    def probe_port_from(name: str) -> list[str]:
        """Probe the port from that member until it connects or the listener exits. Return each result."""
        found: list[str] = []
        while listener.is_alive() and "open" not in found:
            tried = driver.try_run_probe(name, probe_tcp_ports([(step.node, address, port)]))
            found.append(tried[0].answer if tried else "unknown")
            listener.join(0 if "open" in found else limits.POLL_JOIN)
        return found

    tried = probe_hosts(map(driver.host, members), lambda host: probe_port_from(host.name))
    listener.join()
    blocked = [name for name, found in tried.items() if isinstance(found, list) and _is_port_blocked(found)]
    if listened == [True] and blocked:
        raise CommandFailed(
            step.node,
            _(
                "{members} cannot connect to its peer port {address}:{port}, which a firewall probably blocks",
                members=", ".join(blocked),
                address=address,
                port=port,
            ),
            exit_code=1,
            hint=_(
                "allow port {port} from the other members to {node}, then run the same command again",
                port=port,
                node=step.node,
            ),
        )
    if not all(isinstance(found, list) and "open" in found for found in tried.values()):
        why = (
            _("a member could not try it") if listened == [True] else _("openssl is missing, or could not listen there")
        )
        _report_untested_port(driver, step, port, why)


def _report_untested_port(driver: Driver, step: s.AddMember, port: int, reason: str) -> None:
    driver.events.note(
        _(
            "{node}: peer port {port} was not tested ({reason}). If the member does not join, check the firewall",
            node=step.node,
            port=port,
            reason=reason,
        )
    )


def _is_port_blocked(answers: Sequence[str]) -> bool:
    """Return whether three or more probes all failed. The first and the last may have missed the listener."""
    return len(answers) > 2 and set(answers) <= {"refused", "silent"}


def _can_test_port(driver: Driver, step: s.AddMember, address: str, port: int) -> bool:
    """Return whether a listener on the host is reached as etcd will be. A published or forwarded port takes another way."""
    survey = driver.survey
    own = own_container(survey, survey.node(step.node)) or own_container(survey, survey.node(step.leader))
    if own is None or own.config is None or own.network not in ("", "host"):
        return False
    return ":" not in address and port in map(port_of_url, own.config.listen_peer_urls)


def _query_member_hosts(driver: Driver, step: s.AddMember) -> list[str]:
    """Return the accessible hosts of the members. Any of them may lead when the joiner needs its data."""
    urls = {url for member in driver.query_members(step.leader) for url in member.peer_urls}
    others = [
        node.name
        for node in driver.survey.nodes
        if node.is_accessible and any(urls.intersection(each.peer_urls) for each in node.containers)
    ]
    return [name for name in dict.fromkeys([step.leader, *others]) if name != step.node]
