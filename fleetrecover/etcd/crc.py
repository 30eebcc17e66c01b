"""CRC-32C (Castagnoli), chained as etcd chains it.

etcd's `pkg/crc` starts a hash from an earlier checksum; over the same bytes that is the same as handing the earlier
checksum to the next call, which is what the `crc32c` package does. It has a C core with a hardware path (above 5 GB/s
from 1 KB on) and reads any buffer without copying it.
"""

from collections.abc import Callable
from typing import Any

lazy from crc32c import crc32c as core  # it looks up its own version, which takes long


def crc32c(data: Any, crc: int = 0) -> int:
    """The checksum of a buffer that comes after data with the checksum `crc`."""
    return core(data, crc)


def load_crc32c_function() -> Callable[[Any, int], int]:
    """Return the underlying checksum function, for callers that run it once per record."""
    return core
