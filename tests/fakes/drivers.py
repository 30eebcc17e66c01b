"""Drivers with the step handlers of each flow."""

from fleetrecover.apply.driver import Driver
from fleetrecover.apply.handlers import RECOVER, UNDO
from fleetrecover.errors import CommandFailed, FormatError
from fleetrecover.survey.cache import ReadCache
from fleetrecover.survey.reader import NodeReader
from tests.fakes.local import Quiet


def recovery_driver(*arguments):
    return Driver(*arguments, handlers=RECOVER)


def undo_driver(*arguments):
    return Driver(*arguments, handlers=UNDO)


class LocalDriver:
    """Stands in for the driver: it runs each action on a `LocalTransport`, without a lock on the host."""

    def __init__(self, survey, transport):
        self.survey, self.transport, self.cache, self.events = survey, transport, ReadCache(), Quiet()

    def try_run_probe(self, node, probe):
        try:
            return NodeReader(self.survey.node(node).host, self.transport).read(probe)
        except FormatError:
            return None

    def run_action(self, step, action, sent=b""):
        result = self.transport.run(self.survey.node(step.node).host, action.command, sent)
        if not result.ok:
            raise CommandFailed(step.node, result.error_text, exit_code=result.exit_code)

    def run_action_with_upload(self, step, action, open_content, *_):
        with open_content() as content:
            self.transport.given[step.node] = content.read()
        self.run_action(step, action, self.transport.given[step.node])

    def pipe_between_hosts(self, step, source, command, action, *_, **__):
        self.run_action(step, action, self.transport.run(self.survey.node(source).host, command, b"").stdout)
