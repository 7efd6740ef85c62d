"""COSE_Sign1 with ECDSA (RFC 9052), on cbor2 and cryptography."""

import io
from collections import defaultdict
from dataclasses import dataclass
from typing import Any, NamedTuple, NoReturn

import cbor2
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, utils

from ._errors import VerificationError, require

ALGORITHM, CRITICAL, KEY_ID, CWT_CLAIMS, X5CHAIN, TREE_KIND, PROOFS = 1, 2, 4, 15, 33, 395, 396
METHOD, TARGET = "concordat.msg.method", "concordat.msg.target"
TAG = b"\xd2"
_UNDERSTOOD = (ALGORITHM, KEY_ID, CWT_CLAIMS, X5CHAIN, TREE_KIND, "ccf.v1")
_MAX_DEPTH = 16


class Suite(NamedTuple):
    algorithms: tuple[int, int]
    hash: hashes.HashAlgorithm
    scalar_bytes: int


SUITES = {
    "secp256r1": Suite((-7, -9), hashes.SHA256(), 32),
    "secp384r1": Suite((-35, -51), hashes.SHA384(), 48),
    "secp521r1": Suite((-36, -52), hashes.SHA512(), 66),
}


def _refuse_tag(*_: object) -> NoReturn:
    raise VerificationError("the receipt has a CBOR tag")


def decode(data: bytes) -> Any:
    """Decode exactly one item. Tags are refused: cbor2 would build patterns and cycles of them."""
    stream = io.BytesIO(data)
    item = cbor2.load(
        stream,
        semantic_decoders=defaultdict(lambda: _refuse_tag),
        max_depth=_MAX_DEPTH,
        allow_indefinite=False,
        allow_duplicate_keys=False,
    )
    require(stream.tell() == len(data), "bytes follow a CBOR item")
    return item


def check_labels(item: Any) -> dict[int | str, Any]:
    """Demand a map with COSE's labels. To Python, True and 1.0 would be the label 1."""
    is_header = isinstance(item, dict) and all(type(label) in (int, str) for label in item)
    require(is_header, "a COSE header is no map of numbers and texts")
    return dict(item)


def encode(protected: bytes, unprotected: object, payload: bytes | None, signature: bytes) -> bytes:
    return TAG + cbor2.dumps([protected, unprotected, payload, signature])


def _to_be_signed(protected: bytes, payload: bytes) -> bytes:
    return cbor2.dumps(["Signature1", protected, b"", payload])


def sign(key: ec.EllipticCurvePrivateKey, header: dict[int | str, object], payload: bytes) -> bytes:
    suite = SUITES[key.curve.name]
    protected = cbor2.dumps({ALGORITHM: suite.algorithms[0], **header})
    der = key.sign(_to_be_signed(protected, payload), ec.ECDSA(suite.hash))
    scalars = (n.to_bytes(suite.scalar_bytes, "big") for n in utils.decode_dss_signature(der))
    return encode(protected, {}, payload, b"".join(scalars))


def verify_raw(key: ec.EllipticCurvePublicKey, message: bytes, signature: bytes) -> None:
    """Verify a signature that has r and s side by side."""
    suite = SUITES[key.curve.name]
    size = suite.scalar_bytes
    if len(signature) != 2 * size:
        raise InvalidSignature
    r, s = int.from_bytes(signature[:size], "big"), int.from_bytes(signature[size:], "big")
    key.verify(utils.encode_dss_signature(r, s), message, ec.ECDSA(suite.hash))


@dataclass(frozen=True)
class Detached:
    """A message without its payload. `header` is `protected`, decoded."""

    protected: bytes
    header: dict[int | str, Any]
    unprotected: dict[int | str, Any]
    signature: bytes

    def verify(self, key: ec.EllipticCurvePublicKey, payload: bytes) -> None:
        fits = self.header[ALGORITHM] in SUITES[key.curve.name].algorithms
        require(fits, "the signature's algorithm does not fit the key")
        verify_raw(key, _to_be_signed(self.protected, payload), self.signature)


def parse_detached(data: bytes) -> Detached:
    match decode(data.removeprefix(TAG)):
        case [bytes(protected), unprotected, None, bytes(signature)]:
            header = check_labels(decode(protected))
        case _:
            raise VerificationError("the receipt is no COSE_Sign1 with a detached payload")
    critical = header.get(CRITICAL, [ALGORITHM])
    understood = critical and all(label in _UNDERSTOOD and label in header for label in critical)
    require(understood, "the signer demands a header that is not known here")
    return Detached(protected, header, check_labels(unprotected), signature)
