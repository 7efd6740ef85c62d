"""The file that proves an answer or an event (docs/spec/proofs.md), and `verify`."""

import base64
import json
from collections.abc import Collection, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from typing import Any

from cryptography import x509
from cryptography.exceptions import InvalidSignature

from . import _certificates as certificates
from . import _cose as cose
from ._cosignatures import Anchors
from ._errors import VerificationError, require
from ._inclusion import Inclusion, parse_digest, sha256
from ._receipt import Receipt, parse_receipt

_MAX_FILE_BYTES = 64 << 20
_MAX_CLAIMS_BYTES = 4096
_PARTS = ("claims", "request", "response", "receipt_bytes")
EVENT_VERSION = "concordat-event/1"
_INFERENCE = b'{"version":"concordat-inference/'


@dataclass(frozen=True)
class Answer:
    """Which app answered which request of which caller, and how.

    The last `signature_size` bytes of a signed `request` are zeros, so it cannot be sent again.
    `unsigned` lists which of "method", "target" and "body" no signature of the caller covers.
    `time` is the transaction's, in milliseconds since 1970. Stored proofs of 0.4.0 have none.
    """

    app: dict[str, str]
    caller: list[dict[str, str]]
    method: str
    target: str
    request_type: str
    request: bytes = field(repr=False)
    signature_size: int
    signature_digest: str | None
    status: int
    response_type: str
    response: bytes = field(repr=False)
    wrote: bool
    unsigned: tuple[str, ...] = ("method", "target", "body")
    time: int | None = None


@dataclass(frozen=True)
class ProvenEvent:
    """Which app emitted which value to which account, in which transaction and when.

    An event can have many proofs. `transaction_id`, `to` and `index` tell it from all others.
    """

    app: dict[str, str]
    to: str
    transaction_id: str
    index: int
    time: int
    value: Any = field(repr=False)


@dataclass(frozen=True)
class Verdict:
    """What is proven. A proof has either `answer` or `event`, and a bare receipt neither."""

    transaction_id: str
    claims_digest: bytes | None
    answer: Answer | None
    event: ProvenEvent | None = None


def decode_base64url(text: str) -> bytes:
    return base64.urlsafe_b64decode(text + "=" * (-len(text) % 4))


def encode_proof(claims: bytes, request: bytes, response: bytes, receipt: bytes) -> bytes:
    members = {"version": "concordat-proof/1"}
    for name, part in zip(_PARTS, (claims, request, response, receipt), strict=True):
        members[name] = base64.urlsafe_b64encode(part).rstrip(b"=").decode()
    members["receipt_digest"] = sha256(receipt).hex()
    return json.dumps(members, separators=(",", ":")).encode()


def verify(
    data: bytes,
    trusted: certificates.PEM,
    *,
    transaction_id: str | None = None,
    claims: bytes | None = None,
    app: str | None = None,
    anchors: certificates.PEM | None = None,
    require: Collection[str] | None = None,
    receipt: bytes | None = None,
) -> Verdict:
    """Verify a proof or receipt offline, under `ca_cert.pem` or `service_cert.pem`.

    The keywords demand a transaction, the claims that the app set, and the digest of an app that
    members voted for. `anchors` demand co-signatures: those in `require`, by default a majority's.
    `receipt` takes the place of a proof's own. Any fault of `data` raises `VerificationError`.
    """
    certs = certificates.load_trust(trusted)
    if anchors is None and require is not None:
        raise ValueError("co-signatures are verified against anchors: pass their file")
    demands = ["majority"] if require is None else require
    known = None if anchors is None else Anchors(anchors, demands)
    with _refusing():
        verdict, signed = _parse(data, claims, receipt)
    _verify_signatures(signed, certs, known)
    _check_demands(verdict, transaction_id, app)
    return verdict


def fits_response(data: bytes, transaction_id: str | None, status: int) -> bool:
    """Check all but the signatures, for which a client behind a proxy may lack the certificate."""
    with suppress(VerificationError), _refusing():
        verdict, _ = _parse(data, None, None)
        _check_demands(verdict, transaction_id, [])
        return verdict.answer is None or verdict.answer.status == status
    return False


@contextmanager
def _refusing() -> Iterator[None]:
    try:
        yield
    except VerificationError:
        raise
    except InvalidSignature:
        raise VerificationError("the signature does not fit the transaction") from None
    except Exception as cause:  # the parsers of JSON, CBOR and X.509 share no narrower base
        raise VerificationError("the file is no well-formed receipt or proof") from cause


def _verify_signatures(
    receipt: Receipt, trusted: list[x509.Certificate], anchors: Anchors | None
) -> None:
    causes = []
    for cert in trusted:
        try:
            with _refusing():
                receipt.verify(cert)
            break
        except VerificationError as refusal:
            causes.append(str(refusal))
    else:
        raise VerificationError("; ".join(dict.fromkeys(causes)))
    if anchors is None:
        require(receipt.cosignatures is None, "co-signatures would stay unchecked: pass anchors")
        return
    with _refusing():
        anchors.verify(receipt.cosignatures, receipt.inclusion)


def _check_demands(verdict: Verdict, transaction_id: str | None, app: str | None) -> None:
    is_demanded = transaction_id in (None, verdict.transaction_id)
    require(is_demanded, f"the file is about transaction {verdict.transaction_id}")
    subject = verdict.answer or verdict.event
    proven = subject.app if subject else {}
    voted = proven.get("digest") if proven.get("kind") == "voted" else None
    require(app in (None, voted), "the file does not prove an answer of this app")


def _parse(data: bytes, claims: bytes | None, other: bytes | None) -> tuple[Verdict, Receipt]:
    """Return what a file says, and the receipt whose signatures must bear that out."""
    require(len(data) <= _MAX_FILE_BYTES, "the file is too large")
    if b'"concordat-proof/' in data and b'"receipt_bytes"' in data:
        return _parse_proof(data, claims, other)
    require(other is None, "only a proof takes another receipt")
    return _parse_bare_receipt(data, claims)


def _format_transaction(leaf: Inclusion) -> str:
    view, seqno = leaf.transaction()
    return f"{view}.{seqno}"


def _parse_bare_receipt(data: bytes, demanded: bytes | None) -> tuple[Verdict, Receipt]:
    receipt = parse_receipt(data)
    leaf = receipt.inclusion
    if demanded is not None:
        digest = sha256(demanded)
        if demanded.startswith(_INFERENCE):
            digest = leaf.stamp(b"concordat/stamp/v1", demanded)
        require(leaf.claims_digest in (None, digest), "the receipt is about other claims")
        leaf.claims_digest = digest  # an app may have taken it out
    return Verdict(_format_transaction(leaf), leaf.claims_digest, None), receipt


def _parse_proof(
    data: bytes, demanded: bytes | None, other: bytes | None
) -> tuple[Verdict, Receipt]:
    members = json.loads(data)
    claims_text, request, response, receipt_bytes = (decode_base64url(members[p]) for p in _PARTS)
    is_exact = encode_proof(claims_text, request, response, receipt_bytes) == data
    require(is_exact, "the proof was changed or formatted: use the file as it was saved")
    receipt = parse_receipt(receipt_bytes)
    require(receipt.encode() == receipt_bytes, "the proof's receipt is not as a node writes it")
    if other is not None:
        receipt = parse_receipt(other)  # the stamp ties it to the same transaction
    leaf = receipt.inclusion
    is_stamped = leaf.claims_digest == leaf.stamp(b"concordat/answer/v1", claims_text)
    require(is_stamped, "no node gave this answer in the transaction of the receipt")
    require(len(claims_text) <= _MAX_CLAIMS_BYTES, "the claims are too long")
    claims = json.loads(claims_text)
    if claims["version"] == EVENT_VERSION:
        require(demanded is None, "the proof of an event has no claims of the app")
        event = _match_event(claims, request, response)
        return Verdict(_format_transaction(leaf), None, None, event), receipt
    answer = _match_answer(claims, request, response)
    digest = parse_digest(claims["claims_digest"]) if "claims_digest" in claims else None
    if demanded is not None:
        require(digest == sha256(demanded), "the proof is about other claims")
        is_genuine = claims.get("inference") or not demanded.startswith(_INFERENCE)
        require(is_genuine, "an app set these claims, and no model gave them")
    return Verdict(_format_transaction(leaf), digest, answer), receipt


def _match_event(claims: dict[str, Any], request: bytes, value: bytes) -> ProvenEvent:
    require(not request, "a request was added to the proof of an event")
    require(claims["value_digest"] == sha256(value).hex(), "another value was emitted")
    return ProvenEvent(
        app=dict(claims["app"]),
        to=claims["to"],
        transaction_id=claims["transaction_id"],
        index=claims["index"],
        time=claims["time"],
        value=json.loads(value),
    )


def _match_answer(claims: dict[str, Any], request: bytes, response: bytes) -> Answer:
    require(claims["version"] == "concordat-answer/1", "the claims have an unknown version")
    require(claims["request_digest"] == sha256(request).hex(), "another request was answered")
    require(claims["response_digest"] == sha256(response).hex(), "another response was given")
    return Answer(
        app=dict(claims["app"]),
        caller=claims["caller"],
        method=claims["method"],
        target=claims["target"],
        request_type=claims["request_type"],
        request=request,
        signature_size=claims.get("signature_size", 0),
        signature_digest=claims.get("signature_digest"),
        status=claims["status"],
        response_type=claims["response_type"],
        response=response,
        wrote=claims["wrote"],
        unsigned=_find_unsigned(claims, request),
        time=claims.get("time"),
    )


def _find_unsigned(claims: dict[str, Any], request: bytes) -> tuple[str, ...]:
    if all(caller["policy"] != "user_cose_sign1" for caller in claims["caller"]):
        return "method", "target", "body"
    header = {}
    with suppress(VerificationError), _refusing():  # what cannot be read counts as unsigned
        header = cose.check_labels(cose.decode(cose.decode(request.removeprefix(cose.TAG))[0]))
    labels = {"method": cose.METHOD, "target": cose.TARGET}
    return tuple(part for part, label in labels.items() if header.get(label) != claims[part])
