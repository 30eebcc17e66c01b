"""`fab` looks for a file of this name. The import below gives it every task, in any directory."""

from fleetrecover.tasks import *
