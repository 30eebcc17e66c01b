"""Released helpers that build a value."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TypeVar

from fleetrecover import limits
from fleetrecover.etcd import config as etcd_config
from fleetrecover.etcd.config import EtcdConfig, Started, TlsFiles

T = TypeVar("T")

SYNC = "sync -f {0} 2>/dev/null || sync"
DEAD_PEER_MS = int(limits.DEAD_PEER * 1000)


def frozen(cls: type[T]) -> type[T]:
    """Make a class a frozen dataclass."""
    return dataclass(frozen=True)(cls)


def etcdctl_tls(spec: Started, config: EtcdConfig | None = None) -> TlsFiles | None:
    """Return the TLS files for etcdctl in a container; None without TLS."""
    return etcd_config.etcdctl_tls_files(spec, config)


def settings(spec: Started) -> dict[str, str]:
    """Return everything that a container gives to etcd, by the flag's name."""
    return etcd_config.parse_flags_and_env(spec)
