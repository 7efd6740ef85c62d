"""What calls return."""

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any

import httpx

from ._errors import ConcordatError, VerificationError
from ._proof import EVENT_VERSION, decode_base64url, encode_proof, fits_response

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
    def wrote(self) -> bool | None:
        """Whether the handler's writes were kept. None if the node does not say."""
        return {"yes": True, "no": False}.get(self.headers.get("x-concordat-wrote", ""))

    @property
    def first_status(self) -> int | None:
        """The status of a first response that was too large to store, if the node knows it."""
        text = self.headers.get("x-concordat-first-status", "")
        return int(text) if re.fullmatch("[1-9][0-9]{2}", text) else None

    @property
    def has_proof(self) -> bool:
        """Whether a receipt of this very response came."""
        return self._proof is not None

    @property
    def proof(self) -> bytes:
        """The file for `verify`: a proof, or a bare receipt if the endpoint is not provable."""
        if self._proof is None:
            raise VerificationError("the response came without its receipt: check has_proof first")
        return self._proof

    @cached_property
    def _proof(self) -> bytes | None:
        try:
            file = decode_base64url(self.headers["x-concordat-receipt"])
            claims = decode_base64url(self.headers.get("x-concordat-proof", ""))
        except KeyError, ValueError:
            return None
        if claims:
            request = _without_signature(self.request_body, claims)
            file = encode_proof(claims, request, self.body, file)
        elif self.wrote is False:  # the receipt is of a transaction that the handler only read
            return None
        return file if fits_response(file, self.transaction_id, self.status) else None

    def _error_member(self, name: str) -> str | None:
        try:
            value = self.json()["error"][name]
        except _MALFORMED:
            return None
        return value if isinstance(value, str) else None


def _without_signature(request: bytes, claims: bytes) -> bytes:
    """Put zeros for a signature, with which a holder of the proof could send the request again."""
    try:
        members = json.loads(claims)
        if members.get("version") == EVENT_VERSION:
            return b""  # a signed one has the cursor, which tells of other events
        kept = request[: len(request) - members.get("signature_size", 0)]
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
        link, key = value.get("nextLink") or value.get("@nextLink"), value.get("next")
        url = httpx.URL("https://node" + path)
        if link:
            return Page(value, url.join(link).raw_path.decode())
    except (*_MALFORMED, httpx.InvalidURL):
        raise ConcordatError("the response is no page of a list: check the path") from None
    if key in (None, ""):
        return Page(value, None)
    if type(key) not in (str, int, float) or url.params.get("after") == str(key):
        raise ConcordatError(
            "the page's `next` is no key that leads on: it must be the next `after`"
        )
    return Page(value, url.copy_set_param("after", str(key)).raw_path.decode())


def parse_events(result: Result) -> tuple[list[Event], str]:
    """Return the events of a page, and the cursor for the next request."""
    try:
        page = result.json()
        return [Event(e["cursor"], e["time"], e["value"]) for e in page["events"]], page["cursor"]
    except _MALFORMED:
        raise ConcordatError("the response is no page of events: check the path") from None
