"""The leaf of a transaction and its path, which both forms of a receipt share."""

import hashlib
import re
from dataclasses import dataclass

from ._errors import require

_MAX_EVIDENCE_BYTES = 1024
_MAX_STEPS = 64


def sha256(*parts: bytes) -> bytes:
    return hashlib.sha256(b"".join(parts)).digest()


def parse_digest(text: str) -> bytes:
    require(re.fullmatch("[0-9a-fA-F]{64}", text), "a digest is not SHA-256 in hexadecimal")
    return bytes.fromhex(text)


def parse_transaction_id(text: str) -> tuple[int, int]:
    require(re.fullmatch(r"[0-9]{1,20}\.[0-9]{1,20}", text), "the receipt names no transaction")
    view, seqno = map(int, text.split("."))
    require(0 < view < 2**64 and 0 < seqno < 2**64, "the receipt names no transaction")
    return view, seqno


@dataclass
class Inclusion:
    """A leaf and its path to the root. Each step says whether its sibling is on the left."""

    write_set_digest: bytes
    evidence: str
    claims_digest: bytes | None
    path: list[tuple[bool, bytes]]

    def __post_init__(self) -> None:
        require(len(self.evidence.encode()) <= _MAX_EVIDENCE_BYTES, "the evidence is too long")
        require(len(self.path) <= _MAX_STEPS, "the path has too many steps")

    def transaction(self) -> tuple[int, int]:
        kind, transaction_id, _ = self.evidence.split(":")
        require(kind == "ce", "the receipt names no transaction")
        return parse_transaction_id(transaction_id)

    def stamp(self, domain: bytes, claims: bytes) -> bytes:
        """Return the claims digest with which a node, and no app, vouches for claims."""
        return sha256(domain, b"\0", sha256(self.evidence.encode()), sha256(claims))

    def root(self) -> bytes:
        evidence_digest = sha256(self.evidence.encode())
        digest = sha256(self.write_set_digest, evidence_digest, self.claims_digest or b"")
        for is_left, sibling in self.path:
            digest = sha256(sibling, digest) if is_left else sha256(digest, sibling)
        return digest
