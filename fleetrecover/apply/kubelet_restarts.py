"""What a run has done to the kubelets so far. All drivers of a run share it."""

import threading
from dataclasses import dataclass, field

from fleetrecover.errors import RemoteError


@dataclass
class KubeletRestarts:
    """The kubelets that a run has restarted, lost or left alone, by host."""

    restarted: list[str] = field(default_factory=list)
    failed: dict[str, RemoteError] = field(default_factory=dict)
    spared: dict[str, str] = field(default_factory=dict)  # what the operator is told
    has_waited: bool = False  # whether a kubelet has delayed etcd's pod
    turn: threading.Lock = field(default_factory=threading.Lock)
