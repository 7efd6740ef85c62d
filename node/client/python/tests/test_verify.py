"""The vectors that all three libraries share, and damage to them."""

import base64
import json
from collections.abc import Iterator
from contextlib import suppress
from hashlib import sha256
from pathlib import Path
from typing import Any

import pytest
from concordat import Result, VerificationError, verify
from concordat._cose import decode
from concordat._proof import decode_base64url, encode_proof

VECTORS = Path(__file__).parents[4] / "tests/vectors/testdata"


def load(file: str, member: str) -> list[dict[str, Any]]:
    vectors = json.loads((VECTORS / file).read_text())
    for case in vectors[member]:
        case["trusted"] = vectors["certificates"][case["trust"]].encode()
        case["data"] = (
            case["file"].encode() if "file" in case else base64.b64decode(case["receipt"])
        )
    return list(vectors[member])


PROOFS, RECEIPTS = load("proofs.json", "proofs"), load("verdicts.json", "receipts")
VALID_PROOFS = [case for case in PROOFS if case["valid"]]


def name(case: dict[str, Any]) -> str:
    return str(case["name"])


def changes(data: bytes) -> Iterator[bytes]:
    """Flip a bit of each byte, and cut the data short."""
    for i, byte in enumerate(data):
        yield data[:i] + bytes([byte ^ 1 << i % 8]) + data[i + 1 :]
    for size in range(len(data) - 1, -1, -37):
        yield data[:size]


@pytest.mark.parametrize("case", PROOFS + RECEIPTS, ids=name)
def test_shared_verdicts(case: Any) -> None:
    claims = base64.b64decode(case["claims"]) if "claims" in case else None
    demands: dict[str, Any] = {"claims": claims, "transaction_id": case.get("txid")}
    if case["valid"]:
        verdict = verify(case["data"], case["trusted"], **demands)
        assert (verdict.answer is not None) == ("file" in case)
        if "receipt" in case:
            assert verdict.transaction_id == case["proves"]["txid"]
            assert (verdict.claims_digest or bytes(32)).hex() == case["proves"]["claims_digest"]
    else:
        with pytest.raises(VerificationError):
            verify(case["data"], case["trusted"], **demands)


@pytest.mark.parametrize("case", VALID_PROOFS, ids=name)
def test_each_changed_byte_of_a_proof_is_refused(case: Any) -> None:
    for changed in changes(case["data"]):
        with pytest.raises(VerificationError):
            verify(changed, case["trusted"])


@pytest.mark.parametrize("case", [c for c in VALID_PROOFS if c["trust"] == "authority"], ids=name)
def test_a_new_checksum_hides_no_change_of_the_receipt(case: Any) -> None:
    _, *parts, _ = json.loads(case["data"]).values()
    claims, request, response, receipt = map(decode_base64url, parts)
    for changed in changes(receipt):
        with pytest.raises(VerificationError):
            verify(encode_proof(claims, request, response, changed), case["trusted"])


@pytest.mark.parametrize("form", ["JSON", "COSE"])
def test_no_changed_byte_of_a_bare_receipt_proves_something_else(form: str) -> None:
    case = next(c for c in RECEIPTS if c["name"] == f"ReceiptRoundTrip: {form}")
    verdict = verify(case["data"], case["trusted"])
    for changed in changes(case["data"]):
        with suppress(VerificationError):
            assert verify(changed, case["trusted"]) == verdict
            assert form == "JSON"  # only JSON has other spellings, such as upper-case hex


def test_the_proof_of_a_signed_request_lacks_its_signature() -> None:
    case = next(c for c in PROOFS if "sent" in c)
    parts, sent = json.loads(case["data"]), base64.b64decode(case["sent"])
    headers = {"x-concordat-proof": parts["claims"], "x-concordat-receipt": parts["receipt_bytes"]}
    assert Result(409, headers, decode_base64url(parts["response"]), sent).proof == case["data"]
    answer = verify(case["data"], case["trusted"]).answer
    assert answer
    assert answer.signature_digest == sha256(sent[-answer.signature_size :]).hexdigest()


def test_demands_and_pins() -> None:
    data, trusted = VALID_PROOFS[0]["data"], VALID_PROOFS[0]["trusted"]
    receipt = decode_base64url(json.loads(data)["receipt_bytes"])
    verdict = verify(data, trusted)
    assert verdict.answer
    app, other = verdict.answer.app["digest"], 64 * "0"

    def pin(**members: str) -> bytes:
        return json.dumps({"service_certificate": trusted.decode(), **members}).encode()

    assert verify(data, pin(app=app), app=app, transaction_id=verdict.transaction_id) == verdict
    assert verify(receipt, pin()).answer is None
    mistakes: list[dict[str, Any]] = [
        *({"transaction_id": text} for text in ("", "9.9")),
        *({"app": text} for text in ("", other)),
        {"claims": b""},
        {"trusted": pin(app=other), "app": app},
        {"trusted": pin(app=app), "data": receipt},
    ]
    for mistake in mistakes:
        with pytest.raises(VerificationError):
            verify(**{"data": data, "trusted": trusted, **mistake})


def test_hostile_files_are_refused() -> None:
    endless = 8 * b"\x7f"
    for data in (
        10**5 * b"[",
        b"\xd2" + 10**5 * b"\x81",
        b"\xd2\x9b" + endless,
        b"\xd2\x5b" + endless,
    ):
        with pytest.raises(VerificationError):
            verify(data, PROOFS[0]["trusted"])


@pytest.mark.parametrize("item", ["c24101", "d8236161", "d81c81d81d00", "d9010080", "d9d9f701"])
def test_cbor_tags_are_not_decoded(item: str) -> None:
    with pytest.raises(Exception, match="tag"):
        decode(bytes.fromhex(item))
