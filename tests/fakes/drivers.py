"""Drivers with the step handlers of each flow."""

from fleetrecover.apply.driver import Driver
from fleetrecover.apply.handlers import RECOVER, UNDO


def recovery_driver(*arguments):
    return Driver(*arguments, handlers=RECOVER)


def undo_driver(*arguments):
    return Driver(*arguments, handlers=UNDO)
