"""What both clients share: their settings, and how arguments become a call."""

import random
import re
import ssl
import time
from collections.abc import AsyncIterator, Awaitable, Iterator, Mapping, Sequence

import httpx
from cryptography.hazmat.primitives.serialization import Encoding

from . import _certificates as certificates
from ._call import PROOF, Call, Failure, is_https, new_key
from ._credentials import Certificate, Credential, Signer, Token, encode_body
from ._result import Result

Headers = Mapping[str, str] | None

_CALL_TIMEOUT_SECONDS = 60.0
_SILENCE_TIMEOUT_SECONDS = 30.0
_MIN_BYTES_PER_SECOND = 1 << 10  # below this rate a node counts as silent
# Written bytes wait in the system's buffers, and get the time that a bad link needs for them.
_DRAIN_BYTES_PER_SECOND, _MAX_BUFFERED_BYTES = 32 << 10, 4 << 20
_PIECE_BYTES = 64 << 10
_CONNECT_TIMEOUT_SECONDS = 5.0
_EVENT_WAIT_SECONDS = 20
_MAX_BODY_BYTES = 64 << 20
_COSE = "application/cose"
_NAME = re.compile(r"[\w!#$%&'*+.^`|~-]+", re.ASCII)
_VALUE = re.compile(r"([!-~]([ -~]*[!-~])?)?")
_RESERVED = ("content-length", "idempotency-key", "transfer-encoding", "x-concordat-wait")


class Session:
    """The addresses, trust and credential of a client."""

    def __init__(
        self, urls: str | Sequence[str], ca: certificates.PEM, credential: Credential | None
    ) -> None:
        self._nodes = [_parse_url(u) for u in (urls.split(",") if isinstance(urls, str) else urls)]
        if not self._nodes:
            raise ValueError("name the address of at least one node")
        if not isinstance(credential, Credential | None):
            raise TypeError("the credential must be a Certificate, a Token or a Signer")
        self._credential = credential
        self.node = 0  # where the next call begins; any value is right, so threads need no lock
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)  # without the system's authorities
        trusted, _ = certificates.load_trust(ca)
        self.tls.load_verify_locations(cadata=trusted.public_bytes(Encoding.DER))
        if isinstance(credential, Certificate):
            self.tls.load_cert_chain(credential.cert, credential.key)

    def fetch_token(self) -> str | Awaitable[str] | None:
        if not isinstance(self._credential, Token):
            return None
        source = self._credential.source
        return (source() if callable(source) else source) or ""

    def write(
        self, method: str, path: str, body: object, key: str | None, headers: Headers
    ) -> Call:
        if method.upper() in ("GET", "HEAD", "OPTIONS"):
            raise ValueError("submit is for writes: use read")
        if key == "":
            raise ValueError("the key is empty, so a repeat could write twice: read what happened")
        if key is not None and not re.fullmatch(r"[!-~]{1,255}", key):
            raise ValueError("a key needs 1 to 255 visible ASCII characters: use new_key()")
        call = self._new_call(method, path, body, headers)
        call.writes, call.wait = True, PROOF
        call.key, call.is_programs_key = key or new_key(), key is not None
        return call

    def read(self, path: str, headers: Headers, *, linearizable: bool, proof: bool) -> Call:
        call = self._new_call("GET", path, None, headers)
        if proof:
            call.wait = PROOF
        elif linearizable:
            call.headers["x-concordat-read"] = "linearizable"
        return call

    def poll(self, path: str, cursor: str) -> Call:
        path, _, given = path.partition("?")
        query = httpx.QueryParams(given).set("wait", _EVENT_WAIT_SECONDS)
        if cursor:
            query = query.set("after", cursor)
        return self._new_call("GET", f"{path}?{query}", None, None)

    def _new_call(self, method: str, path: str, body: object, extra: Headers) -> Call:
        if not _NAME.fullmatch(method):
            raise ValueError("the method must be a word like POST")
        if not path.startswith("/") or "#" in path or not path.isprintable():
            raise ValueError("the path must be like /app/notes/1, with special characters escaped")
        headers = _validate_headers(extra or {})
        content, content_type = encode_body(body)
        if isinstance(self._credential, Signer) and headers.get("content-type") != _COSE:
            content, headers["content-type"] = self._credential.sign(content), _COSE
        elif content_type:
            headers.setdefault("content-type", content_type)
        return Call(self._nodes, self.node, method, path, headers, content)


def _parse_url(text: str) -> str:
    try:
        url = httpx.URL(text)
    except httpx.InvalidURL:
        url = httpx.URL()
    if not is_https(url) or url.userinfo or url.raw_path != b"/":
        raise ValueError("each address must be like https://HOST:PORT")
    return "https://" + url.netloc.decode()


def _validate_headers(headers: Mapping[str, str]) -> httpx.Headers:
    for name, value in headers.items():
        if not _NAME.fullmatch(name) or not _VALUE.fullmatch(value):
            raise ValueError("a header must be one line of ASCII, without blanks around it")
        if name.lower() in _RESERVED:
            raise ValueError(f"the client sets {name} itself: leave it out")
    return httpx.Headers(headers)


def authorize(call: Call, token: object) -> None:
    """Add a token. It is validated here, because the HTTP stack would quote a malformed one."""
    if token is None:
        return
    if not isinstance(token, str):
        raise TypeError("a token must be a str, and only connect_async awaits one")
    if not re.fullmatch(r"[!-~]+", token.strip()):
        raise ValueError("a token must be one word of ASCII")
    call.headers["authorization"] = "Bearer " + token.strip()


class Deadline:
    """The end of a call. Unless the program chose it, it cuts off no attempt whose bytes move."""

    def __init__(self, timeout: float | None) -> None:
        self.is_total = timeout is not None
        self._at = time.monotonic() + (timeout or _CALL_TIMEOUT_SECONDS)

    def left(self) -> float:
        return self._at - time.monotonic()


def jitter(delay: float, limit: float, retry_after: float = 0) -> float:
    return max(0, min(retry_after + random.uniform(delay / 2, delay), limit))


class _Pieces(httpx.SyncByteStream, httpx.AsyncByteStream):
    """A request's body in pieces, since httpx gives each piece the whole timeout of a write."""

    def __init__(self, body: bytes, deadline: Deadline) -> None:
        self._body, self._deadline = body, deadline

    def __iter__(self) -> Iterator[bytes]:
        for at in range(0, len(self._body), _PIECE_BYTES):
            if self._deadline.is_total and self._deadline.left() < 0:
                raise httpx.WriteTimeout("the request is too slow")
            yield self._body[at : at + _PIECE_BYTES]

    async def __aiter__(self) -> AsyncIterator[bytes]:
        for piece in self:
            yield piece


class Attempt:
    """One request, with the bounds of its response."""

    def __init__(self, call: Call, deadline: Deadline) -> None:
        left = deadline.left()
        if left <= 0:
            raise call.give_up()
        silence = min(left, _SILENCE_TIMEOUT_SECONDS)
        seconds = silence + min(len(call.body), _MAX_BUFFERED_BYTES) / _DRAIN_BYTES_PER_SECOND
        if deadline.is_total:
            seconds = min(seconds, left)
        timeout = httpx.Timeout(seconds, connect=min(left, _CONNECT_TIMEOUT_SECONDS), pool=silence)
        self.request = call.request()
        self.request.stream = _Pieces(call.body, deadline)
        self.request.extensions["timeout"] = timeout.as_dict()
        self._deadline = deadline
        self._due = time.monotonic() + silence + len(call.body) / _MIN_BYTES_PER_SECOND
        self._body = bytearray()

    def receive(self, chunk: bytes) -> None:
        self._body += chunk
        if len(self._body) > _MAX_BODY_BYTES:
            raise httpx.ReadError("the response is too large")
        self._due += len(chunk) / _MIN_BYTES_PER_SECOND
        if time.monotonic() > self._due or (self._deadline.is_total and self._deadline.left() < 0):
            raise httpx.ReadTimeout("the response is too slow")

    def result(self, response: httpx.Response) -> Result:
        return Result(
            response.status_code, response.headers, bytes(self._body), self.request.content
        )

    def failure(self, error: Exception) -> Failure:
        unsent = isinstance(error, httpx.ConnectError | httpx.ConnectTimeout | httpx.PoolTimeout)
        return Failure(f"{self.request.url.netloc.decode()}: {error!r:.300}", sent=not unsent)
