"""What calls return."""

import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

import httpx

from ._errors import ConcordatError, VerificationError
from ._proof import decode_base64url, encode_proof

_MALFORMED = (ValueError, LookupError, TypeError, AttributeError, RecursionError)


@dataclass(frozen=True)
class Result:
    """A node's response. `body` and `request_body` are the bytes as they were sent."""

    status: int
    headers: Mapping[str, str] = field(repr=False)
    body: bytes = field(repr=False)
    request_body: bytes = field(repr=False)

    def json(self) -> Any:
        """Decode the body."""
        return json.loads(self.body)

    @property
    def transaction_id(self) -> str | None:
        """The transaction that the request made, or the newest that it saw."""
        return self.headers.get("x-ms-ccf-transaction-id")

    @property
    def code(self) -> str | None:
        """The code of the error in the body."""
        return self._error_member("code")

    @property
    def message(self) -> str | None:
        """The message of the error in the body."""
        return self._error_member("message")

    @property
    def has_proof(self) -> bool:
        """Whether a receipt came."""
        return "x-concordat-receipt" in self.headers

    @property
    def proof(self) -> bytes:
        """The file for `verify`: a proof, or a bare receipt if the endpoint is not provable."""
        if not self.has_proof:
            raise VerificationError("the response came without a receipt: check has_proof first")
        try:
            receipt = decode_base64url(self.headers["x-concordat-receipt"])
            claims = decode_base64url(self.headers.get("x-concordat-proof", ""))
        except ValueError:
            raise VerificationError("the response's proof is not base64url") from None
        if not claims:
            return receipt
        request = _without_signature(self.request_body, claims)
        return encode_proof(claims, request, self.body, receipt)

    def _error_member(self, name: str) -> str | None:
        try:
            value = self.json()["error"][name]
        except _MALFORMED:
            return None
        return value if isinstance(value, str) else None


def _without_signature(request: bytes, claims: bytes) -> bytes:
    """Put zeros for a signature, with which a holder of the proof could send the request again."""
    try:
        kept = request[: len(request) - json.loads(claims).get("signature_size", 0)]
    except _MALFORMED:
        return request  # `verify` refuses such claims
    return kept.ljust(len(request), b"\0")


@dataclass(frozen=True)
class Page:
    """A part of a list. `pages(next_path)` resumes after it; the last page has None."""

    value: dict[str, Any]
    next_path: str | None


@dataclass(frozen=True)
class Event:
    """A private event. `time` is in Unix milliseconds. `after=cursor` resumes after it."""

    cursor: str = field(repr=False)
    time: int
    value: Any


def parse_page(result: Result, path: str) -> Page:
    """Keep only path and query of the link, so that any node can answer, and no other host."""
    try:
        value = result.json()
        link = value.get("nextLink") or value.get("@nextLink")
        url = httpx.URL("https://node" + path).join(link) if link else None
    except (*_MALFORMED, httpx.InvalidURL):
        raise ConcordatError("the response is no page of a list: check the path") from None
    return Page(value, url.raw_path.decode() if url else None)


def parse_events(result: Result) -> tuple[list[Event], str]:
    """Return the events of a page, and the cursor for the next request."""
    try:
        page = result.json()
        return [Event(e["cursor"], e["time"], e["value"]) for e in page["events"]], page["cursor"]
    except _MALFORMED:
        raise ConcordatError("the response is no page of events: check the path") from None
