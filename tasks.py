"""The fab tasks under their first import path; they are defined in fleetrecover/tasks.py."""

from fleetrecover.tasks import *
