"""The refusal for a member outside the inventory says "etcd" only of a port that has named the cluster."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.diagnosis.rules.reachability import refuse_dead_hosts_that_respond
from fleetrecover.errors import Refused
from fleetrecover.facts import Sighting
from tests.fakes.logs import log
from tests.fakes.surveys import node, survey


@pytest.mark.parametrize("is_identified", [True, False])
def test_only_an_unidentified_port_gets_the_rule_that_hides_it(is_identified):
    sighting = Sighting(address="10.0.0.2", member_id=2, witness="etcd1", peer="open", is_this_cluster=is_identified)
    seen = replace(survey(node(1, log(1, [(2, 5)]))), sightings=(sighting,))
    with pytest.raises(Refused) as refusal:
        refuse_dead_hosts_that_respond(seen, RecoverOptions(frozenset({"2"})))
    assert ("whose etcd answers" in refusal.value.message) is is_identified
    assert ("iptables -I OUTPUT -d 10.0.0.2 -j DROP" in refusal.value.hint) is not is_identified
    assert 'address = "10.0.0.2"' in refusal.value.hint
