"""Co-signatures of a root, and the anchors that say whose count (docs/spec/receipts.md)."""

import base64
import hashlib
import json
import re
import struct
from collections.abc import Collection
from itertools import pairwise
from typing import Any

from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec

from . import _certificates as certificates
from . import _cose as cose
from ._errors import VerificationError, require
from ._inclusion import Inclusion, parse_digest, parse_transaction_id

_LABEL = b"concordat/cosignature/v1"
_MAX_ROOTS, _MAX_NODES, _MAX_GROUPS, _MAX_ANCHORS_BYTES = 128, 256, 8192, 8 << 20


def _decode(text: str) -> bytes:
    return base64.b64decode(text, validate=True)


def _encode(data: bytes) -> str:
    return base64.b64encode(data).decode()


def _rises(values: list[Any]) -> bool:
    return all(earlier < later for earlier, later in pairwise(values))


class Statement:
    """Says which roots were committed, and which nodes were trusted then. It has signatures."""

    def __init__(self, members: dict[str, Any]) -> None:
        roots, nodes, signatures = members["roots"], members["nodes"], members["signatures"]
        fits = 0 < len(roots) <= _MAX_ROOTS and 0 < len(nodes) <= _MAX_NODES
        require(fits and len(signatures) <= 2 * _MAX_NODES, "the co-signatures exceed their limits")
        self.roots = [
            (*parse_transaction_id(root["transaction_id"]), parse_digest(root["root"]))
            for root in roots
        ]
        self.first, self.last = self.roots[0][1], self.roots[-1][1]
        self.nodes: list[str] = list(nodes)
        require(all(re.fullmatch("[0-9a-f]{64}", node) for node in nodes), "a node has no id")
        self.signatures = [(_decode(s["key"]), _decode(s["signature"])) for s in signatures]
        self._signers = [hashlib.sha256(key).hexdigest() for key, _ in self.signatures]
        is_sorted = _rises(self.nodes) and _rises(self._signers)
        require(
            is_sorted and _rises([root[1] for root in self.roots]),
            "the co-signatures are not in order",
        )
        self.mldsa = _decode(members.get("mldsa") or "")

    def message(self) -> bytes:
        roots = b"".join(struct.pack(">QQ32s", *root) for root in self.roots)
        nodes = struct.pack(">I", len(self.nodes)) + bytes.fromhex("".join(self.nodes))
        return _LABEL + b"\0" + struct.pack(">I", len(self.roots)) + roots + nodes

    def has_majority(self, group: list[str]) -> bool:
        signed = zip(self._signers, self.signatures, strict=True)
        count = sum(node in group and self._is_valid(*signature) for node, signature in signed)
        return count > len(group) // 2

    def _is_valid(self, der: bytes, signature: bytes) -> bool:
        try:
            key = serialization.load_der_public_key(der)
            if not isinstance(key, ec.EllipticCurvePublicKey):
                return False
            cose.verify_raw(key, self.message(), signature)
        except InvalidSignature, UnsupportedAlgorithm, ValueError, KeyError:
            return False
        return True

    def members(self) -> dict[str, Any]:
        """Return the JSON that a node writes."""
        return {
            **({"mldsa": _encode(self.mldsa)} if self.mldsa else {}),
            "nodes": self.nodes,
            "roots": [{"root": r.hex(), "transaction_id": f"{v}.{s}"} for v, s, r in self.roots],
            "signatures": [
                {"key": _encode(k), "signature": _encode(s)} for k, s in self.signatures
            ],
        }


class Anchors:
    """The groups of nodes and the ML-DSA key that a verifier knows, and which of them it demands."""

    def __init__(self, source: certificates.PEM, demands: Collection[str]) -> None:
        if not demands or not set(demands) <= {"majority", "mldsa"}:
            raise ValueError('require must be a list with "majority", "mldsa" or both')
        self._demands = demands
        data = certificates.read_pem(source)
        try:
            require(len(data) <= _MAX_ANCHORS_BYTES, "the anchors are too large")
            members = json.loads(data)
            require(0 < len(members["groups"]) <= _MAX_GROUPS, "the anchors have no groups")
            self._groups = [Statement(group) for group in members["groups"]]
            require(all(a.last < b.first for a, b in pairwise(self._groups)), "no order")
            self._mldsa_pem: bytes = members.get("mldsa_key", "").encode()
        except (VerificationError, ValueError, LookupError, TypeError, AttributeError) as cause:
            raise ValueError("these are no anchors: get them at /node/service/anchors") from cause

    def verify(self, statement: Statement | None, leaf: Inclusion) -> None:
        if statement is None:
            raise VerificationError("the receipt has no co-signatures: fetch it with cosigned=true")
        root = leaf.root()
        signed_at = next((seqno for _, seqno, signed in statement.roots if signed == root), 0)
        require(signed_at, "the co-signatures are of other roots")
        # Nodes that have left since could sign for an earlier time.
        require(signed_at > leaf.transaction()[1], "the co-signatures precede the transaction")
        if "majority" in self._demands:
            self._verify_majority(statement)
        if "mldsa" in self._demands:
            self._verify_mldsa(statement)

    def _nodes_at(self, seqno: int) -> list[str]:
        """A second statement of one group is its last: nobody co-signs until the next group."""
        nodes: list[str] = []
        has_ended = False
        for group in self._groups:
            if group.first <= seqno:
                nodes, has_ended = group.nodes, nodes == group.nodes and group.last < seqno
        require(nodes and not has_ended, "the anchors know no nodes that co-signed at that time")
        return nodes

    def _verify_majority(self, statement: Statement) -> None:
        known = self._nodes_at(statement.first)
        require(len(known) > 1 and len(statement.nodes) > 1, "a single node is no majority")
        require(known == self._nodes_at(statement.last), "the co-signatures span two groups")
        if known == statement.nodes:
            require(statement.has_majority(known), "no majority of the nodes has co-signed")
            return
        require(statement.first >= self._groups[-1].first, "other nodes were trusted at that time")
        is_vouched = statement.has_majority(known) and statement.has_majority(statement.nodes)
        require(is_vouched, "the nodes have changed since the anchors were taken: take new ones")

    def _verify_mldsa(self, statement: Statement) -> None:
        require(self._mldsa_pem, "the anchors have no ML-DSA key")
        require(statement.mldsa, "the receipt has no ML-DSA signature")
        try:
            from cryptography.hazmat.primitives.asymmetric.mldsa import MLDSA65PublicKey

            key = serialization.load_pem_public_key(self._mldsa_pem)
        except ImportError, UnsupportedAlgorithm:
            raise VerificationError(
                "this version of cryptography lacks ML-DSA: update it"
            ) from None
        if not isinstance(key, MLDSA65PublicKey):
            raise VerificationError("the key in the anchors is not of ML-DSA-65")
        key.verify(statement.mldsa, statement.message(), _LABEL)
