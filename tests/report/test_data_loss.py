"""The line `Data loss` of a plain start rests on the disks that were read."""

from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.report.data_loss import describe_data_loss
from tests.fakes.nodes import FakeFleet


def test_a_start_names_the_voter_whose_disk_was_not_read():
    survey = FakeFleet.broken(3, dead=1).survey()
    diagnosis = diagnose(survey, RecoverOptions(frozenset({"n3"})))
    assert diagnosis.remedy is Remedy.START
    assert describe_data_loss(survey, diagnosis) == ["none, unless the cluster went on with only n3"]
