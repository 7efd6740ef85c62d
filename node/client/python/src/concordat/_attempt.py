"""One request with the bounds of its response, and whether that response is its own."""

import secrets
import ssl
import time
from collections.abc import AsyncIterator, Iterator

import httpx

from ._call import Call, Failure
from ._padding import add_padding
from ._result import Result
from ._writer import PIECE_BYTES

_CALL_TIMEOUT_SECONDS = 60.0
_SILENCE_TIMEOUT_SECONDS = 30.0
_MIN_BYTES_PER_SECOND = 1 << 10  # below this rate a node counts as silent
# Written bytes wait in the system's buffers, and get the time that a bad link needs for them.
_DRAIN_BYTES_PER_SECOND, _MAX_BUFFERED_BYTES = 32 << 10, 4 << 20
_CONNECT_TIMEOUT_SECONDS = 5.0
_MAX_BODY_BYTES = 64 << 20


class Deadline:
    """The end of a call. Unless the program chose it, it cuts off no attempt whose bytes move."""

    def __init__(self, timeout: float | None) -> None:
        self.is_total = timeout is not None
        self._at = time.monotonic() + (timeout or _CALL_TIMEOUT_SECONDS)

    def left(self) -> float:
        return self._at - time.monotonic()

    def extend(self, answered_at: float) -> None:
        """Count the default time from the last answer, so that a queue that moves costs none."""
        if not self.is_total:
            self._at = max(self._at, answered_at + _CALL_TIMEOUT_SECONDS)


class Replies:
    """Knows the addresses that repeat the id of an attempt. CCF's nodes never do."""

    def __init__(self) -> None:
        self._replying: set[bytes] = set()

    def belongs(self, address: bytes, attempt_id: str, result: Result) -> bool:
        reply_to = result.headers.get("x-concordat-reply-to")
        if reply_to == attempt_id:
            self._replying.add(address)
            return True
        return reply_to is None and (address not in self._replying or _precedes_reading(result))


def _precedes_reading(result: Result) -> bool:
    """Whether a node gives this refusal before it has read the request's headers."""
    is_full = result.status == 503 and result.code == "SessionCapExhausted"
    return (is_full or result.status in (413, 414, 431)) and not result.transaction_id


class _Pieces(httpx.SyncByteStream, httpx.AsyncByteStream):
    """A request's body in pieces, so that the program's timeout can end a slow upload."""

    def __init__(self, body: bytes, deadline: Deadline) -> None:
        self._body, self._deadline = body, deadline

    def __iter__(self) -> Iterator[bytes]:
        for at in range(0, len(self._body), PIECE_BYTES):
            if self._deadline.is_total and self._deadline.left() < 0:
                raise httpx.WriteTimeout("the request is too slow")
            yield self._body[at : at + PIECE_BYTES]

    async def __aiter__(self) -> AsyncIterator[bytes]:
        for piece in self:
            yield piece


class Attempt:
    """One request, with the bounds of its response."""

    def __init__(self, call: Call, deadline: Deadline, replies: Replies) -> None:
        self.call, self.request = call, call.request()
        body = self.request.content
        left = max(deadline.left(), 0.001)
        silence = min(left, _SILENCE_TIMEOUT_SECONDS)
        seconds = silence + min(len(body), _MAX_BUFFERED_BYTES) / _DRAIN_BYTES_PER_SECOND
        self._seconds = min(seconds, left) if deadline.is_total else seconds
        connect = min(left, _CONNECT_TIMEOUT_SECONDS)
        self._timeouts = httpx.Timeout(self._seconds, connect=connect).as_dict()
        self._id = secrets.token_hex(16)  # a counter or a seeded generator would survive a fork
        self.request.headers["x-concordat-attempt"] = self._id
        add_padding(self.request)
        self.request.stream = _Pieces(body, deadline)
        self.request.extensions["timeout"] = self._timeouts
        self._deadline, self._replies = deadline, replies
        self._allowance = silence + len(body) / _MIN_BYTES_PER_SECOND
        self._due = time.monotonic() + self._allowance
        self._body = bytearray()
        self._is_tunnelling = False

    def begin(self, *, is_tunnel: bool) -> None:
        """Note what is sent next. To ask a proxy for a tunnel is a part of connecting."""
        self._is_tunnelling = is_tunnel
        self._timeouts["read"] = self._timeouts["connect"] if is_tunnel else self._seconds

    def discard_response(self) -> None:
        """Prepare to send the request once more."""
        self._due = time.monotonic() + self._allowance
        self._body.clear()

    def receive(self, chunk: bytes) -> None:
        self._body += chunk
        if len(self._body) > _MAX_BODY_BYTES:
            raise httpx.ReadError("the response is too large")
        self._due += len(chunk) / _MIN_BYTES_PER_SECOND
        if time.monotonic() > self._due or (self._deadline.is_total and self._deadline.left() < 0):
            raise httpx.ReadTimeout("the response is too slow")

    def result(self, response: httpx.Response) -> Result | Failure:
        headers = response.headers
        if "x-concordat-reply-to" not in headers:  # at a node of CCF an app can set it
            headers.pop("x-concordat-wrote", None)
        result = Result(response.status_code, headers, bytes(self._body), self.request.content)
        address = self.request.url.netloc
        if self._replies.belongs(address, self._id, result):
            return result
        cause = f"a response with status {result.status} is not the node's reply to this request"
        return Failure(f"{address.decode()}: {cause}", sent=True)

    def failure(self, error: Exception) -> Failure:
        unsent = self._is_tunnelling or isinstance(error, httpx.ConnectError | httpx.ConnectTimeout)
        cause = f"{self.request.url.netloc.decode()}: {error!r:.300}"
        return Failure(cause, sent=not unsent, is_stranger=_is_untrusted(error))


def _is_untrusted(error: BaseException | None) -> bool:
    for _ in range(4):  # httpx and httpcore each wrap it
        if error is None or isinstance(error, ssl.SSLCertVerificationError):
            break
        error = error.__cause__ or error.__context__
    return isinstance(error, ssl.SSLCertVerificationError)
