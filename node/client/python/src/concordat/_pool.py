"""The connections of a client in one process, and the slots for which its calls queue.

httpx looks at all its connections and waiting requests for each request, which costs the square of
their number. So each of its transports here has one connection, and carries one request at a time.
These bare transports have no retries, redirects or cookies, and take no proxy from the environment.
"""

import asyncio
import os
import socket
import ssl
import threading
import time
from collections import OrderedDict, defaultdict, deque
from collections.abc import Iterator
from contextlib import aclosing, closing, contextmanager, suppress
from dataclasses import dataclass
from typing import Any

import httpx

from ._attempt import Attempt, Deadline
from ._call import CLOSED, Failure
from ._result import Result
from ._session import Session
from ._writer import AsyncWriter, SyncWriter

_IDLE_TIMEOUT_SECONDS = 5.0
_REQUEST_WRITTEN = "http11.send_request_body.complete"
_LIMITS = httpx.Limits(max_connections=1, keepalive_expiry=_IDLE_TIMEOUT_SECONDS)

_Route = tuple[bytes, ssl.SSLContext]
"""A node's address, and the context with the certificate that a connection has presented."""

_forks = 0


def _count_fork() -> None:
    global _forks
    _forks += 1


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_count_fork)


def this_process() -> tuple[int, int]:
    """A child may get the id of an ancestor, and a server in C may fork without telling Python."""
    return os.getpid(), _forks


@dataclass(eq=False)
class _Connection[Transport: (httpx.HTTPTransport, httpx.AsyncHTTPTransport)]:
    transport: Transport
    route: _Route
    stream: Any = None  # httpcore's, once it has connected
    writer: Any = None  # of the innermost TLS stream
    idle_since: float = 0


class _Pool[Transport: (httpx.HTTPTransport, httpx.AsyncHTTPTransport)]:
    def __init__(self, session: Session, kind: type[Transport]) -> None:
        self.is_closed = False
        self._identities, self._proxy = session.identities, session.proxy
        self._kind: type[Transport] = kind
        self._lock = threading.RLock()  # the handler of a signal may call `close`
        self._busy: set[_Connection[Transport]] = set()
        self._idle: dict[_Route, deque[_Connection[Transport]]] = defaultdict(deque)

    def _take(self, attempt: Attempt, tls: ssl.SSLContext) -> _Connection[Transport]:
        attempt.call.identity = tls
        route = attempt.request.url.netloc, tls
        with self._lock:
            if idle := self._idle.get(route):
                connection = idle.pop()
            else:
                transport = self._kind(verify=tls, proxy=self._proxy, limits=_LIMITS)
                connection = _Connection(transport, route)
            self._busy.add(connection)
        return connection

    def _put(self, connection: _Connection[Transport], outcome: Result | Failure | None) -> bool:
        """Keep a connection for the next request, if its last one ended with its own response."""
        with self._lock:
            self._busy.discard(connection)
            if self.is_closed or not isinstance(outcome, Result):
                return False
            connection.idle_since = time.monotonic()
            self._idle[connection.route].append(connection)
            return True

    def _pop_expired(self) -> _Connection[Transport] | None:
        oldest = time.monotonic() - _IDLE_TIMEOUT_SECONDS
        with self._lock:
            for route, idle in list(self._idle.items()):
                if not idle:
                    self._idle.pop(route, None)
                elif self.is_closed or idle[0].idle_since < oldest:
                    return idle.popleft()
        return None

    def _mark_closed(self) -> list[Any]:
        """Return the streams of the attempts that are under way."""
        with self._lock:
            self.is_closed = True
            return [connection.stream for connection in self._busy if connection.stream]

    def _trace(self, attempt: Attempt, event: str, info: dict[str, Any]) -> None:
        if event == "http11.send_request_headers.started":
            if self.is_closed:
                raise httpx.ConnectError(CLOSED)
            attempt.begin(is_tunnel=info["request"].method == b"CONNECT")


class SyncPool(_Pool[httpx.HTTPTransport]):
    def __init__(self, session: Session, size: int) -> None:
        super().__init__(session, httpx.HTTPTransport)
        # A Semaphore keeps no order: a thread that calls in a loop would starve those that wait.
        self._free_slots = size
        self._queue: OrderedDict[threading.Event, None] = OrderedDict()
        self._closing = threading.Event()

    @contextmanager
    def slot(self, deadline: Deadline) -> Iterator[None]:
        """Wait for a slot. The block runs without one if the program's timeout is over."""
        seconds = min(deadline.left(), threading.TIMEOUT_MAX) if deadline.is_total else None
        turn = threading.Event()
        try:
            with self._lock:
                self._queue[turn] = None
                self._admit()
            turn.wait(0 if self.is_closed else seconds)
            yield
        finally:
            with self._lock:
                self._queue.pop(turn, None)
                self._free_slots += turn.is_set()
                self._admit()

    def _admit(self) -> None:
        while self._free_slots > 0 and self._queue:
            self._free_slots -= 1
            self._queue.popitem(last=False)[0].set()

    def pause(self, seconds: float) -> None:
        self._closing.wait(seconds)

    def send(self, attempt: Attempt) -> Result | Failure:
        if bound := attempt.call.bound_identity():
            return self._send_as(bound, attempt)
        tls = self._identities.newest()
        outcome = self._send_as(tls, attempt)
        if other := self._identities.choose_next(tls, attempt.request, outcome):
            attempt.discard_response()
            return self._identities.choose_outcome(tls, outcome, self._send_as(other, attempt))
        return outcome

    def _send_as(self, tls: ssl.SSLContext, attempt: Attempt) -> Result | Failure:
        while expired := self._pop_expired():
            expired.transport.close()
        connection = self._take(attempt, tls)

        def trace(event: str, info: dict[str, Any]) -> None:
            if event.endswith(".start_tls.complete"):
                connection.stream = info["return_value"]
                connection.writer = SyncWriter(connection.stream)
            elif event == _REQUEST_WRITTEN and connection.writer:
                connection.writer.end_request()
            self._trace(attempt, event, info)

        attempt.request.extensions["trace"] = trace
        outcome: Result | Failure | None = None
        try:
            response = connection.transport.handle_request(attempt.request)
            with closing(response):
                for chunk in response.iter_raw():
                    attempt.receive(chunk)
            outcome = attempt.result(response)
        except (httpx.TransportError, OSError) as error:
            outcome = attempt.failure(error)
        finally:
            if not self._put(connection, outcome):
                connection.transport.close()
        return outcome

    def close(self) -> None:
        for stream in self._mark_closed():
            # Only this wakes a thread that reads. SSLSocket's own would let it write in plain text.
            with suppress(OSError):
                socket.socket.shutdown(stream.get_extra_info("socket"), socket.SHUT_RDWR)
        self._closing.set()
        with self._lock:
            for turn in self._queue:
                turn.set()
        while idle := self._pop_expired():
            idle.transport.close()


class AsyncPool(_Pool[httpx.AsyncHTTPTransport]):
    def __init__(self, session: Session, size: int) -> None:
        super().__init__(session, httpx.AsyncHTTPTransport)
        self.slots = asyncio.Semaphore(size)
        self._closing = asyncio.Event()

    async def pause(self, seconds: float) -> None:
        with suppress(asyncio.TimeoutError):
            await asyncio.wait_for(self._closing.wait(), seconds)

    async def send(self, attempt: Attempt) -> Result | Failure:
        if bound := attempt.call.bound_identity():
            return await self._send_as(bound, attempt)
        tls = self._identities.newest()
        outcome = await self._send_as(tls, attempt)
        if other := self._identities.choose_next(tls, attempt.request, outcome):
            attempt.discard_response()
            return self._identities.choose_outcome(
                tls, outcome, await self._send_as(other, attempt)
            )
        return outcome

    async def _send_as(self, tls: ssl.SSLContext, attempt: Attempt) -> Result | Failure:
        while expired := self._pop_expired():
            await expired.transport.aclose()
        connection = self._take(attempt, tls)

        async def trace(event: str, info: dict[str, Any]) -> None:
            if event.endswith(".connect_tcp.complete"):
                connection.stream = info["return_value"]
            elif event.endswith(".start_tls.complete"):
                connection.writer = AsyncWriter(info["return_value"])
            elif event == _REQUEST_WRITTEN and connection.writer:
                await connection.writer.end_request()
            self._trace(attempt, event, info)

        attempt.request.extensions["trace"] = trace
        outcome: Result | Failure | None = None
        try:
            response = await connection.transport.handle_async_request(attempt.request)
            async with aclosing(response):
                async for chunk in response.aiter_raw():
                    attempt.receive(chunk)
            outcome = attempt.result(response)
        except (httpx.TransportError, OSError) as error:
            outcome = attempt.failure(error)
        finally:
            # The transport does not know of a stream whose handshake was cancelled.
            if not self._put(connection, outcome) and connection.stream:
                await connection.stream.aclose()
        return outcome

    async def aclose(self) -> None:
        streams = self._mark_closed()
        self._closing.set()
        self.slots.release()  # each queued call ends, and hands this slot on
        for stream in streams:
            await stream.aclose()
        while idle := self._pop_expired():
            await idle.transport.aclose()
