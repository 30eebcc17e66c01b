"""A bad network in userspace, for kernels without netem: a TCP proxy that delays, stalls, says nothing, and drops."""

import queue
import socket
import struct
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress

_CHUNK = 16384
_UNDER_WAY = 4096
"""Pieces that a delaying connection holds at most: 64 MB."""


class Line:
    """One direction of a link that connections share. It carries `speed` bytes a second, or any number if that is 0."""

    def __init__(self, speed: float = 0.0) -> None:
        self.speed = speed
        self.moved = 0
        self._free_at = 0.0
        self._lock = threading.Lock()

    def carry(self, size: int) -> float:
        """Queue that many bytes, and return the time at which the last of them has left."""
        with self._lock:
            self.moved += size
            self._free_at = max(self._free_at, time.monotonic())
            if self.speed:
                self._free_at += size / self.speed
            return self._free_at


class Proxy:
    """Stands in front of one TCP service, on an address of loopback.

    `delay`: seconds that each direction takes. `limit`: bytes, both directions together, after which a connection is
    reset, as one is by a failing network: an amount and not a time, so that a slow machine sees the same. `mute`: new
    connections are accepted and nothing is ever said. `dropped` counts the connections that were reset. `lines`: the link
    to the service and back, which several proxies may share.
    """

    def __init__(
        self, address: str, port: int, *, delay: float = 0.0, limit: int | None = None, lines: tuple[Line, ...] = ()
    ) -> None:
        self.target = (address, port)
        self.delay = delay
        self.limit = limit
        self.lines = lines or (Line(), Line())
        self.mute = False
        self.dropped = 0
        self._listener = socket.create_server(("127.0.0.1", 0), backlog=100)
        self.port = int(self._listener.getsockname()[1])
        self._pairs: list[_Pair] = []
        self._lock = threading.Lock()
        threading.Thread(target=self._serve, daemon=True, name=f"proxy {self.port}").start()

    def drop(self) -> None:
        """Reset every connection that stands now."""
        with self._lock:
            pairs, self._pairs = self._pairs, []
        for pair in pairs:
            self.dropped += pair.reset()

    def stall(self) -> None:
        """Let every connection that stands now hang: TCP acknowledges, and nothing passes. New ones work."""
        with self._lock:
            for pair in self._pairs:
                pair.open.clear()

    def close(self) -> None:
        """End it."""
        with suppress(OSError):
            self._listener.shutdown(socket.SHUT_RDWR)
        self._listener.close()
        self.drop()

    def _serve(self) -> None:
        while True:
            try:
                client, _ = self._listener.accept()
            except OSError:
                return
            pair = _Pair(self, client)
            with self._lock:
                self._pairs.append(pair)
            if not self.mute:
                threading.Thread(target=pair.begin, daemon=True).start()


class _Pair:
    """One connection and its continuation."""

    def __init__(self, proxy: Proxy, client: socket.socket) -> None:
        self.proxy = proxy
        self.client = client
        self.server: socket.socket | None = None
        self.open = threading.Event()
        self.open.set()
        self.moved = 0
        self.ended = False

    def begin(self) -> None:
        try:
            self.server = socket.create_connection(self.proxy.target, timeout=10)
        except OSError:
            self.reset()
            return
        self.server.settimeout(None)
        for end in (self.client, self.server):
            end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        up, down = self.proxy.lines
        for direction in ((self.client, self.server, up), (self.server, self.client, down)):
            threading.Thread(target=self._pump, args=direction, daemon=True).start()

    def _pump(self, source: socket.socket, sink: socket.socket, line: Line) -> None:
        if self.proxy.delay or line.speed:
            self._pump_late(source, sink, line)
            return
        with suppress(OSError):
            while data := source.recv(_CHUNK):
                line.carry(len(data))
                self.open.wait()
                if not self._pass(data, sink):
                    return
            sink.shutdown(socket.SHUT_WR)

    def _pump_late(self, source: socket.socket, sink: socket.socket, line: Line) -> None:
        """Each piece arrives `delay` after it was sent, however many are on their way: a long line is no narrow one."""
        under_way: queue.Queue[tuple[float, bytes]] = queue.Queue(_UNDER_WAY)

        def arrive() -> None:
            with suppress(OSError):
                while (sent := under_way.get())[1]:
                    time.sleep(max(0.0, sent[0] + self.proxy.delay - time.monotonic()))
                    self.open.wait()
                    if not self._pass(sent[1], sink):
                        return
                time.sleep(max(0.0, sent[0] + self.proxy.delay - time.monotonic()))
                sink.shutdown(socket.SHUT_WR)

        threading.Thread(target=arrive, daemon=True).start()
        data = b"x"
        while data:
            try:
                data = source.recv(_CHUNK)
            except OSError:
                data = b""
            under_way.put((line.carry(len(data)), data))

    def _pass(self, data: bytes, sink: socket.socket) -> bool:
        """Give it on; False where the connection has had its share, and is reset."""
        self.moved += len(data)
        if self.proxy.limit is not None and self.moved > self.proxy.limit:
            self.proxy.dropped += self.reset()
            return False
        sink.sendall(data)
        return True

    def reset(self) -> int:
        """Reset both ends; 1 if they were not yet."""
        if self.ended:
            return 0
        self.ended = True
        self.open.set()
        for end in (self.client, self.server):
            if end is not None:
                with suppress(OSError):
                    end.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                    end.shutdown(socket.SHUT_RD)  # wakes whoever reads from it
                    end.close()
        return 1


@contextmanager
def proxied(*targets: tuple[str, int], **how: object) -> Iterator[list[Proxy]]:
    """A proxy in front of each target."""
    proxies = [Proxy(*target, **how) for target in targets]  # type: ignore[arg-type]
    try:
        yield proxies
    finally:
        for proxy in proxies:
            proxy.close()
