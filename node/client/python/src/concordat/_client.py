"""The two shells around `Call`.

They use httpx's bare transports, which have no retries, redirects, cookies or proxies.
"""

from __future__ import annotations

import asyncio
import inspect
import math
import time
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import aclosing, closing
from typing import TYPE_CHECKING

import httpx

from ._call import Call, Failure
from ._certificates import PEM
from ._credentials import Credential
from ._errors import NotRunError, RefusedError
from ._profile import read_profile
from ._result import Event, Page, Result, parse_events, parse_page
from ._session import Attempt, Deadline, Headers, Session, authorize, jitter

if TYPE_CHECKING:
    from typing_extensions import Self

_LOADING_DELAY_SECONDS = 0.5


class _BaseClient:
    def __init__(
        self,
        urls: str | Sequence[str],
        ca: PEM,
        credential: Credential | None = None,
        *,
        timeout: float | None = None,
    ) -> None:
        """Trust only `ca`, and give each call `timeout` seconds. Nothing is sent yet.

        Without a `timeout` a call retries for a minute, and goes on while its bytes move.
        """
        if timeout is not None and not timeout > 0:
            raise ValueError("the timeout must be a positive number of seconds")
        self._session = Session(urls, ca, credential)
        self._timeout = timeout
        self._open()

    @classmethod
    def from_profile(
        cls,
        name: str | None = None,
        credential: Credential | None = None,
        *,
        timeout: float | None = None,
    ) -> Self:
        """Take addresses and trust from a profile, by default the one that commands use."""
        return cls(*read_profile(name), credential, timeout=timeout)

    def _open(self) -> None:
        raise NotImplementedError


class Client(_BaseClient):
    """A client of one service. Threads may share it."""

    def _open(self) -> None:
        self._transport = httpx.HTTPTransport(verify=self._session.tls)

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
        return self._run(self._session.write(method, path, body, key, headers), self._timeout)

    def read(
        self, path: str, *, linearizable: bool = True, proof: bool = False, headers: Headers = None
    ) -> Result:
        """GET a path. With `proof`, a provable endpoint records its answer in the ledger."""
        call = self._session.read(path, headers, linearizable=linearizable, proof=proof)
        return self._run(call, self._timeout)

    def pages(self, path: str, *, linearizable: bool = True) -> Iterator[Page]:
        """Read a list page by page, along its `nextLink` or `@nextLink`."""
        while True:
            page = parse_page(self.read(path, linearizable=linearizable), path)
            yield page
            if page.next_path is None:
                return
            if page.next_path == path:  # the list is still loading
                time.sleep(jitter(_LOADING_DELAY_SECONDS, math.inf))
            path = page.next_path

    def events(self, path: str, *, after: str = "") -> Iterator[Event]:
        """Yield the caller's events after a cursor, through any outage, until a refusal."""
        while True:
            try:
                result = self._poll(path, after)
            except NotRunError:
                continue
            events, after = parse_events(result)
            yield from events

    def close(self) -> None:
        """Close all connections."""
        self._transport.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _poll(self, path: str, after: str) -> Result:
        try:
            return self._run(self._session.poll(path, after), None)
        except RefusedError as refusal:
            if refusal.result.status != 401:
                raise
        # The token may have expired during the wait.
        return self._run(self._session.poll(path, after), None)

    def _run(self, call: Call, timeout: float | None) -> Result:
        authorize(call, self._session.fetch_token())
        deadline = Deadline(timeout)
        while True:
            try:
                step = call.step(self._send(Attempt(call, deadline)))
            finally:
                self._session.node = call.node
            if isinstance(step, Result):
                return step
            time.sleep(jitter(step, deadline.left(), call.retry_after))

    def _send(self, attempt: Attempt) -> Result | Failure:
        try:
            response = self._transport.handle_request(attempt.request)
            with closing(response):
                for chunk in response.iter_raw():
                    attempt.receive(chunk)
        except (httpx.TransportError, OSError) as error:
            return attempt.failure(error)
        return attempt.result(response)


class AsyncClient(_BaseClient):
    """A client for asyncio. The outcome of a cancelled `submit` is unknown."""

    def _open(self) -> None:
        self._transport = httpx.AsyncHTTPTransport(verify=self._session.tls)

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
        return await self._run(self._session.write(method, path, body, key, headers), self._timeout)

    async def read(
        self, path: str, *, linearizable: bool = True, proof: bool = False, headers: Headers = None
    ) -> Result:
        """GET a path. With `proof`, a provable endpoint records its answer in the ledger."""
        call = self._session.read(path, headers, linearizable=linearizable, proof=proof)
        return await self._run(call, self._timeout)

    async def pages(self, path: str, *, linearizable: bool = True) -> AsyncIterator[Page]:
        """Read a list page by page, along its `nextLink` or `@nextLink`."""
        while True:
            page = parse_page(await self.read(path, linearizable=linearizable), path)
            yield page
            if page.next_path is None:
                return
            if page.next_path == path:  # the list is still loading
                await asyncio.sleep(jitter(_LOADING_DELAY_SECONDS, math.inf))
            path = page.next_path

    async def events(self, path: str, *, after: str = "") -> AsyncIterator[Event]:
        """Yield the caller's events after a cursor, through any outage, until a refusal."""
        while True:
            try:
                result = await self._poll(path, after)
            except NotRunError:
                continue
            events, after = parse_events(result)
            for event in events:
                yield event

    async def aclose(self) -> None:
        """Close all connections."""
        await self._transport.aclose()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    async def _poll(self, path: str, after: str) -> Result:
        try:
            return await self._run(self._session.poll(path, after), None)
        except RefusedError as refusal:
            if refusal.result.status != 401:
                raise
        # The token may have expired during the wait.
        return await self._run(self._session.poll(path, after), None)

    async def _run(self, call: Call, timeout: float | None) -> Result:
        token = self._session.fetch_token()
        authorize(call, await token if inspect.isawaitable(token) else token)
        deadline = Deadline(timeout)
        while True:
            try:
                step = call.step(await self._send(Attempt(call, deadline)))
            finally:
                self._session.node = call.node
            if isinstance(step, Result):
                return step
            await asyncio.sleep(jitter(step, deadline.left(), call.retry_after))

    async def _send(self, attempt: Attempt) -> Result | Failure:
        try:
            response = await self._transport.handle_async_request(attempt.request)
            async with aclosing(response):
                async for chunk in response.aiter_raw():
                    attempt.receive(chunk)
        except (httpx.TransportError, OSError) as error:
            return attempt.failure(error)
        return attempt.result(response)


connect = Client
connect_async = AsyncClient
