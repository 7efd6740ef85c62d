"""The two shells around `Run`."""

import asyncio
import inspect
import math
import ssl
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from typing import Self, TypedDict, Unpack

from ._attempt import Deadline
from ._call import Call
from ._certificates import PEM
from ._credentials import Credential
from ._outcomes import CallError
from ._pool import AsyncPool, SyncPool, this_process
from ._profile import read_profile
from ._result import Event, Page, Result, parse_page
from ._run import Feed, OnError, Run, jitter
from ._session import Headers, Session, authorize

_LOADING_DELAY_SECONDS = 0.5


class _Options(TypedDict, total=False):
    timeout: float | None
    max_connections: int
    proxy: str | None
    ssl_context: ssl.SSLContext | None


class _BaseClient[Pool: (SyncPool, AsyncPool)]:
    _new_pool: Callable[[Session, int], Pool]

    def __init__(
        self,
        urls: str | Sequence[str],
        ca: PEM | None,
        credential: Credential | None = None,
        *,
        timeout: float | None = None,
        max_connections: int = 64,
        proxy: str | None = None,
        ssl_context: ssl.SSLContext | None = None,
    ) -> None:
        """Trust only `ca`, and give each call `timeout` seconds. Nothing is sent yet.

        Without a `timeout` a call retries for a minute, and goes on while its bytes move. Calls
        beyond `max_connections` queue. `ca` is added to an `ssl_context`, or else may be None.
        """
        if timeout is not None and not timeout > 0:
            raise ValueError("the timeout must be a positive number of seconds")
        if not isinstance(max_connections, int) or max_connections < 1:
            raise ValueError("max_connections must be a positive whole number")
        self._session = Session(urls, ca, credential, proxy, ssl_context)
        self._timeout, self._max_connections = timeout, max_connections
        self._is_closed = False
        self._pools: dict[tuple[object, asyncio.AbstractEventLoop | None], Pool] = {}

    @classmethod
    def from_profile(
        cls,
        name: str | None = None,
        credential: Credential | None = None,
        **options: Unpack[_Options],
    ) -> Self:
        """Take addresses and trust from a profile, by default the one that commands use."""
        return cls(*read_profile(name), credential, **options)

    def _pool(self, loop: asyncio.AbstractEventLoop | None = None) -> Pool:
        """Return the pool of this process and loop. A lock here could be inherited while held."""
        process = this_process()
        if pool := self._pools.get((process, loop)):
            return pool
        for owner in list(self._pools):
            if owner[0] != process or (owner[1] and owner[1].is_closed()):
                self._pools.pop(owner, None)  # to shut its connections down would hit the parent
        pool = self._new_pool(self._session, self._max_connections)
        return self._pools.setdefault((process, loop), pool)


def _unwrap(outcome: Result | CallError) -> Result:
    if isinstance(outcome, CallError):
        raise outcome
    return outcome


class Client(_BaseClient[SyncPool]):
    """A client of one service. Threads may share it, and a forked process may go on using it."""

    _new_pool = SyncPool

    def submit(
        self,
        method: str,
        path: str,
        body: object = None,
        *,
        key: str | None = None,
        headers: Headers = None,
    ) -> Result:
        """Write at most once, and wait for the commit.

        The other outcomes raise `RefusedError`, `NotRunError` or `OutcomeUnknownError`.
        """
        return self._queue(self._session.write(method, path, body, key, headers))

    def read(
        self, path: str, *, linearizable: bool = True, proof: bool = False, headers: Headers = None
    ) -> Result:
        """GET a path. With `proof`, a provable endpoint records its answer in the ledger."""
        call = self._session.read(path, headers, linearizable=linearizable, proof=proof)
        return self._queue(call)

    def pages(
        self, path: str, *, linearizable: bool = True, on_error: OnError = None
    ) -> Iterator[Page]:
        """Read a list page by page. Each failure that is retried goes to `on_error`, or the log."""
        while True:
            call = self._session.page(path, linearizable=linearizable)
            page = parse_page(self._queue(call, on_error), path)
            yield page
            if page.next_path is None:
                return
            if page.next_path == path:  # the list is still loading
                self._pool().pause(jitter(_LOADING_DELAY_SECONDS, math.inf))
            path = page.next_path

    def events(self, path: str, *, after: str = "", on_error: OnError = None) -> Iterator[Event]:
        """Yield the caller's events after a cursor, until `close` or a failure that lasts.

        Each failure that is retried goes to `on_error`, or else to the log.
        """
        feed = Feed(after)
        while not self._is_closed:
            call = self._session.poll(path, feed.cursor)
            outcome = self._run(call, Deadline(None), on_error)
            for event in () if self._is_closed else feed.advance(call, outcome):
                if self._is_closed:
                    return
                yield event

    def close(self) -> None:
        """End all calls and iterators of this process, and close its connections."""
        self._is_closed = True
        self._pool().close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _queue(self, call: Call, on_error: OnError = None) -> Result:
        deadline = Deadline(self._timeout)
        with self._pool().slot(deadline):
            return _unwrap(self._run(call, deadline, on_error))

    def _run(self, call: Call, deadline: Deadline, on_error: OnError) -> Result | CallError:
        if not self._is_closed:
            authorize(call, self._session.fetch_token())
        run = Run(self._session, call, deadline, on_error)
        for attempt in run.attempts(lambda: self._is_closed):
            with run.cancellable():
                response = self._pool().send(attempt)
            if seconds := run.step(response):
                self._pool().pause(seconds)
        return run.outcome


class AsyncClient(_BaseClient[AsyncPool]):
    """A client for asyncio. The outcome of a cancelled `submit` is unknown."""

    _new_pool = AsyncPool

    async def submit(
        self,
        method: str,
        path: str,
        body: object = None,
        *,
        key: str | None = None,
        headers: Headers = None,
    ) -> Result:
        """Write at most once, and wait for the commit.

        The other outcomes raise `RefusedError`, `NotRunError` or `OutcomeUnknownError`.
        """
        return await self._queue(self._session.write(method, path, body, key, headers))

    async def read(
        self, path: str, *, linearizable: bool = True, proof: bool = False, headers: Headers = None
    ) -> Result:
        """GET a path. With `proof`, a provable endpoint records its answer in the ledger."""
        call = self._session.read(path, headers, linearizable=linearizable, proof=proof)
        return await self._queue(call)

    async def pages(
        self, path: str, *, linearizable: bool = True, on_error: OnError = None
    ) -> AsyncIterator[Page]:
        """Read a list page by page. Each failure that is retried goes to `on_error`, or the log."""
        while True:
            call = self._session.page(path, linearizable=linearizable)
            page = parse_page(await self._queue(call, on_error), path)
            yield page
            if page.next_path is None:
                return
            if page.next_path == path:  # the list is still loading
                await self._loop_pool().pause(jitter(_LOADING_DELAY_SECONDS, math.inf))
            path = page.next_path

    async def events(
        self, path: str, *, after: str = "", on_error: OnError = None
    ) -> AsyncIterator[Event]:
        """Yield the caller's events after a cursor, until `aclose` or a failure that lasts.

        Each failure that is retried goes to `on_error`, or else to the log.
        """
        feed = Feed(after)
        while not self._is_closed:
            call = self._session.poll(path, feed.cursor)
            outcome = await self._run(call, Deadline(None), on_error)
            for event in () if self._is_closed else feed.advance(call, outcome):
                if self._is_closed:
                    return
                yield event

    async def aclose(self) -> None:
        """End all calls and iterators of this event loop, and close its connections."""
        self._is_closed = True
        await self._loop_pool().aclose()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    def _loop_pool(self) -> AsyncPool:
        return self._pool(asyncio.get_running_loop())

    async def _queue(self, call: Call, on_error: OnError = None) -> Result:
        deadline = Deadline(self._timeout)
        async with self._loop_pool().slots:  # no timer: the calls ahead run out of time first
            return _unwrap(await self._run(call, deadline, on_error))

    async def _run(self, call: Call, deadline: Deadline, on_error: OnError) -> Result | CallError:
        if not self._is_closed:
            token = self._session.fetch_token()
            authorize(call, await token if inspect.isawaitable(token) else token)
        run = Run(self._session, call, deadline, on_error)
        for attempt in run.attempts(lambda: self._is_closed):
            with run.cancellable():
                response = await self._loop_pool().send(attempt)
            if seconds := run.step(response):
                await self._loop_pool().pause(seconds)
        return run.outcome


connect = Client
connect_async = AsyncClient
