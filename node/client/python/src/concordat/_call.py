"""The rules of one call (docs/spec/clients.md). `Call` does no I/O, and reads no clock."""

import os
import re
import ssl
import time
import uuid
from dataclasses import dataclass, field

import httpx

from ._outcomes import CallError, NotRunError, OutcomeUnknownError, RefusedError
from ._result import Result

PROOF, RECEIPT = "committed+proof", "committed+receipt"
CLOSED = "the client is closed"
QUESTION_METHOD = "OPTIONS"
_MAX_UNASKED_BODY_BYTES = 8192
_HEADER_LIMIT_BYTES = 4096  # what proxies usually take
_FIRST_DELAY_SECONDS, _MAX_DELAY_SECONDS = 0.02, 0.5
_MAX_REDIRECTS = 20
_MAX_RETRY_AFTER_SECONDS = 60
_HANDLER_HEADERS = ("x-concordat-error-id", "x-concordat-unproven", "x-concordat-receipt")


def new_key() -> str:
    """Return a new idempotency key. It is a UUIDv7, so a service can tell that it has expired."""
    key = bytearray((time.time_ns() // 1_000_000).to_bytes(6, "big") + os.urandom(10))
    key[6] = 0x70 | key[6] & 0x0F  # version
    key[8] = 0x80 | key[8] & 0x3F  # variant
    return str(uuid.UUID(bytes=bytes(key)))


@dataclass(frozen=True)
class Failure:
    """An attempt without its whole response. Unless `sent`, no byte of the request has left."""

    cause: str
    sent: bool
    is_stranger: bool = False  # the certificate is not trusted


@dataclass
class Call:
    """Says what to send next, and judges what came of it."""

    nodes: list[str]
    node: int
    method: str
    path: str = field(repr=False)
    headers: httpx.Headers = field(repr=False)
    body: bytes = field(repr=False)
    wait: str | None = None
    writes: bool = False
    key: str | None = None
    is_programs_key: bool = False
    is_patient: bool = False  # an iterator's call also retries the refusals that may pass
    is_poll: bool = False
    is_for_receipt: bool = False
    retry_after: int = 0  # seconds that the last attempt's answer adds to the pause
    failures: int = 0
    lasting_cause: str | None = None  # of a failure that is no outage, and may be there to stay
    identity: ssl.SSLContext | None = None  # with the certificate of the last attempt

    _in_doubt: bool = False
    _has_asked: bool = False
    _delay: float = _FIRST_DELAY_SECONDS
    _location: httpx.URL | None = None
    _redirects: int = 0
    _last: Result | None = None
    _cause: str = "the time was over before the first attempt"

    def bound_identity(self) -> ssl.SSLContext | None:
        """A write in doubt keeps its certificate: another one's account would not know its key."""
        return self.identity if self._in_doubt and self.writes else None

    def request(self) -> httpx.Request:
        """Return the request of the next attempt."""
        if self._needs_question():
            question = {"x-concordat-method": self.method.upper()}
            return httpx.Request(QUESTION_METHOD, self._url(), headers=question)
        headers = self.headers.copy()
        if not self.writes:  # a GET that writes would do so at each retry
            headers["x-concordat-readonly"] = "true"
        if self.wait:
            headers["x-concordat-wait"] = self.wait
            headers.setdefault("x-concordat-header-limit", str(_HEADER_LIMIT_BYTES))
        if self.writes and self.wait == PROOF:
            headers["x-concordat-fallback"] = "receipt"
        if self.key:
            headers["x-concordat-wait"] += ";idempotent"
            headers["idempotency-key"] = self.key
        return httpx.Request(self.method, self._url(), headers=headers, content=self.body)

    def step(self, attempt: Result | Failure) -> Result | CallError | float:
        """Return the call's outcome, or the seconds until the next attempt."""
        is_unsent = isinstance(attempt, Failure) and not attempt.sent
        if self._needs_question() and not is_unsent:
            return self._judge_question(attempt)
        self.retry_after = _parse_retry_after(attempt)
        if isinstance(attempt, Failure):
            self._cause = attempt.cause
            if attempt.is_stranger:
                self.lasting_cause = self._cause
            return self._retry_in_doubt() if attempt.sent else self._retry()
        self._last, self._cause = attempt, _describe(attempt)
        if not self.writes and attempt.status == 202 and "retry-after" in attempt.headers:
            return self._back_off()
        if httpx.codes.is_success(attempt.status):
            return attempt
        if attempt.status >= 500 and _is_from_handler(attempt):
            self.lasting_cause = self._cause
        if self.is_patient and (attempt.status in (408, 429) or attempt.status >= 500):
            return self._retry()
        return self._judge_error(attempt)

    def give_up(self, cause: str | None = None) -> CallError:
        """Return the error of a call that makes no further attempt."""
        cause = cause or self._cause
        if not self._in_doubt:
            return NotRunError(f"the request did not run: {cause}", self._last, self.key)
        return OutcomeUnknownError(
            f"the request may have run, so do not submit it as a new one: {cause}",
            self._last,
            self.key or "",  # `submit` refuses this, and would take None as a new request
        )

    def next_node(self) -> int:
        return (self.node + 1) % len(self.nodes)

    def _needs_question(self) -> bool:
        """Before a large body, ask where it must go and whether the endpoint honours keys."""
        return self.writes and not self._has_asked and len(self.body) > _MAX_UNASKED_BODY_BYTES

    def _judge_question(self, attempt: Result | Failure) -> float:
        """Prepare the write. What became of the question is no part of the call's outcome."""
        if isinstance(attempt, Result):
            is_redirect = attempt.status in (307, 308) and _is_not_executed(attempt)
            if is_redirect and (location := self._resolve_location(attempt)):
                return self._redirect(location)
            ignores_keys = attempt.headers.get("x-concordat-idempotency") == "ignored"
            if attempt.status == 204 and ignores_keys and not self._needs_key():
                self.key = None
        self._has_asked = True
        return 0

    def _judge_error(self, result: Result) -> Result | CallError | float:
        not_run = _is_not_executed(result)
        may_repeat_write = self.writes and result.transaction_id and result.wrote is not False
        match result.status, result.code:
            case 409, "ResponseNotStored" if may_repeat_write:
                return result if (result.first_status or 200) < 300 else self._refuse(result)
            case _ if result.wrote and self.key:  # the key is used, so no earlier attempt can run
                return self._refuse(result)
            case _ if result.wrote is not None:  # the handler's own answer, whatever it looks like
                pass
            case 307 | 308, _ if not_run:
                return self._redirect(self._resolve_location(result))
            case 400, "NotProvable" if not_run and self.writes and self.wait == PROOF:
                self.wait = RECEIPT
                return 0
            case 400, "NotIdempotent" if not_run and self.key:
                if self._needs_key():
                    return self.give_up()
                self.key = None
                return 0
            case 404, "FrontendNotOpen":
                return self._retry()
            # A node calls a committed transaction invalid until a recovered service is open.
            case 404, "TransactionPendingOrUnknown" | "TransactionInvalid" if self.is_for_receipt:
                return self._retry()
            case 409, "OutcomeUnknown" if self.writes:
                self._in_doubt = True
            case status, _ if status >= 500 and not_run:
                return self._retry()
            case status, _ if status >= 500 and not _is_from_handler(result):
                return self._retry_in_doubt()
        # Such a refusal leaves the key unused, and an earlier attempt may yet arrive.
        return self.give_up() if self._in_doubt else self._refuse(result)

    def _refuse(self, result: Result) -> RefusedError:
        return RefusedError(f"the service refused the request: {self._cause}", result, self.key)

    def _url(self) -> httpx.URL:
        return self._location or httpx.URL(self.nodes[self.node] + self.path)

    def _needs_key(self) -> bool:
        return self._in_doubt or self.is_programs_key

    def _resolve_location(self, result: Result) -> httpx.URL | None:
        location = result.headers.get("location", "")
        try:
            url = self._url().join(location)
        except httpx.InvalidURL, ValueError:
            return None
        return url if location and is_https(url) else None

    def _redirect(self, location: httpx.URL | None) -> float:
        if location is None or self._redirects == _MAX_REDIRECTS:
            return self._retry()
        self._location = location
        self._redirects += 1
        return 0

    def _retry_in_doubt(self) -> CallError | float:
        self._in_doubt = self.writes
        delay = self._retry()  # even if this call ends, the next one begins at another node
        return self.give_up() if self.writes and not self.key else delay

    def _retry(self) -> float:
        self.node = self.next_node()
        self.failures += 1
        self._location, self._redirects = None, 0
        return self._back_off()

    def _back_off(self) -> float:
        delay = self._delay
        self._delay = min(2 * delay, _MAX_DELAY_SECONDS)
        return delay


def is_https(url: httpx.URL) -> bool:
    return url.scheme == "https" and bool(url.host) and 0 <= (url.port or 0) < 1 << 16


def _parse_retry_after(attempt: Result | Failure) -> int:
    if isinstance(attempt, Failure) or attempt.status != 503:
        return 0
    text = attempt.headers.get("retry-after", "")
    return min(int(text), _MAX_RETRY_AFTER_SECONDS) if re.fullmatch("[0-9]{1,9}", text) else 0


def _is_not_executed(result: Result) -> bool:
    return result.headers.get("x-concordat-executed") == "no" and not result.transaction_id


def _is_from_handler(result: Result) -> bool:
    return any(name in result.headers for name in _HANDLER_HEADERS)


def _describe(result: Result) -> str:
    """Quote the service's words, so that they stay text in a terminal."""
    if result.status < 300 or result.code is None:
        return f"status {result.status}"
    text = f"status {result.status}, {result.code!r:.80}: {result.message!r:.400}"
    return "; ".join([text, *_read_causes(result)])


def _read_causes(result: Result) -> list[str]:
    """Return why each policy has refused the caller, which only the details of a 401 say."""
    try:
        details = result.json()["error"]["details"] if result.status == 401 else []
        return [f"{detail['message']!r:.400}" for detail in details[:8]]
    except LookupError, TypeError:
        return []
