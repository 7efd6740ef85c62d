"""The vectors that all three libraries share, and damage to them."""

import base64
import json
from collections.abc import Iterator
from contextlib import suppress
from hashlib import sha256
from pathlib import Path
from typing import Any

import pytest
from concordat import Result, Signer, VerificationError, verify
from concordat._cose import decode
from concordat._proof import _find_unsigned, decode_base64url, encode_proof

VECTORS = Path(__file__).parents[4] / "tests/vectors/testdata"


def load(file: str, member: str) -> list[dict[str, Any]]:
    vectors = json.loads((VECTORS / file).read_text())
    for case in vectors[member]:
        case["trusted"] = vectors["certificates"][case["trust"]].encode()
        if anchors := case.get("full", {}).get("anchors"):
            case["anchors"] = vectors["anchors"][anchors].encode()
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
    assert answer.unsigned[:2] == ("method", "target")
    assert answer.signature_digest == sha256(sent[-answer.signature_size :]).hexdigest()


def test_a_proof_lists_what_its_caller_did_not_sign(ca: Path) -> None:
    def unsigned(policy: str, **signed: str) -> tuple[str, ...]:
        claims = {"caller": [{"policy": policy}], "method": "POST", "target": "/app/pay"}
        return _find_unsigned(claims, Signer(ca, ca).sign(b"", **signed))

    assert unsigned("user_cose_sign1", method="POST", target="/app/pay") == ()
    assert unsigned("user_cose_sign1", method="GET", target="/app/pay") == ("method",)
    assert unsigned("user_cose_sign1", method="POST", target="/app/pay?1") == ("target",)
    assert unsigned("user_cose_sign1") == ("method", "target")
    assert unsigned("jwt", method="POST", target="/app/pay") == ("method", "target", "body")


@pytest.mark.parametrize("case", [c for c in RECEIPTS if "anchors" in c], ids=name)
def test_shared_verdicts_on_cosignatures(case: Any) -> None:
    full = case["full"]
    require = ["majority"] * full.get("majority", False) + ["mldsa"] * full.get("quantum", False)
    demands = {"anchors": case["anchors"], "require": require}
    if full["valid"] and b"leaf_components" in case["data"]:
        verify(case["data"], case["trusted"], **demands)
    else:
        with pytest.raises(VerificationError):
            verify(case["data"], case["trusted"], **demands)


def test_cosignatures_cannot_be_stretched() -> None:
    case = next(c for c in RECEIPTS if c["name"] == "MajorityWithstandsAStolenNode: genuine")
    trusted, anchors, receipt = case["trusted"], case["anchors"], json.loads(case["data"])
    verify(case["data"], trusted, anchors=anchors)
    one, other = receipt["cosignatures"]["signatures"]
    for signatures in [one], [one, one], [one, {**other, "signature": one["signature"]}]:
        receipt["cosignatures"]["signatures"] = signatures
        with pytest.raises(VerificationError):
            verify(json.dumps(receipt).encode(), trusted, anchors=anchors)
    mistakes: list[dict[str, Any]] = [
        {"require": ["majority"]},
        {"anchors": b"{}"},
        *({"anchors": anchors, "require": names} for names in ([], "majority", ["most"])),
    ]
    for mistake in mistakes:
        with pytest.raises(ValueError):
            verify(case["data"], trusted, **mistake)


def test_a_proof_takes_another_receipt_only_of_its_transaction() -> None:
    data, trusted = VALID_PROOFS[0]["data"], VALID_PROOFS[0]["trusted"]
    same = 0
    for case in VALID_PROOFS:
        parts = json.loads(case["data"])
        receipt = decode_base64url(parts["receipt_bytes"])
        if parts["claims"] == json.loads(data)["claims"]:
            same += verify(data, case["trusted"], receipt=receipt) == verify(data, trusted)
        else:
            with pytest.raises(VerificationError):
                verify(data, case["trusted"], receipt=receipt)
    assert 1 < same < len(VALID_PROOFS)


def test_each_certificate_of_a_file_is_tried(stranger: Path) -> None:
    data, trusted, other = (
        VALID_PROOFS[0]["data"],
        VALID_PROOFS[0]["trusted"],
        stranger.read_bytes(),
    )
    for file in other + trusted, trusted + other, (other + trusted).replace(b"\n", b" \r\n"):
        assert verify(data, file) == verify(data, trusted)
    with pytest.raises(VerificationError):
        verify(data, other + other)
    for damaged in trusted.replace(b"MII", b"AAA", 1), trusted[:200]:
        with pytest.raises(ValueError, match="PEM"):
            verify(data, trusted + damaged)


def test_demands() -> None:
    data, trusted = VALID_PROOFS[0]["data"], VALID_PROOFS[0]["trusted"]
    receipt = decode_base64url(json.loads(data)["receipt_bytes"])
    verdict = verify(data, trusted)
    assert verdict.answer
    app, other = verdict.answer.app["digest"], 64 * "0"
    assert verify(data, trusted, app=app, transaction_id=verdict.transaction_id) == verdict
    assert verify(receipt, trusted).answer is None
    mistakes: list[dict[str, Any]] = [
        *({"transaction_id": text} for text in ("", "9.9")),
        *({"app": text} for text in ("", other)),
        {"claims": b""},
        {"app": app, "data": receipt},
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
