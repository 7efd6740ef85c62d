"""Receipts in JSON and COSE (docs/spec/receipts.md).

A missing or mistyped part may raise one of Python's own errors. `verify` turns it into a refusal.
"""

import base64
import json
from itertools import pairwise
from typing import Any

import cbor2
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, utils
from cryptography.hazmat.primitives.serialization import Encoding

from . import _certificates as certificates
from . import _cose as cose
from ._cosignatures import Statement
from ._errors import VerificationError, require
from ._inclusion import Inclusion, parse_digest, parse_transaction_id

_MAX_RECEIPT_BYTES = 1 << 20
_MAX_ENDORSEMENTS = 64
_DIGEST_BYTES = 32
_CCF_TREE, _ISSUED_AT, _INCLUSION, _LEAF, _PATH = 2, 6, -1, 1, 2

_NOT_BARE = "this is no bare receipt of a transaction: use `concordat receipt verify`"
_MEMBERS = {
    "ca_endorsement",
    "cert",
    "cosignatures",
    "is_signature_transaction",
    "leaf_components",
    "node_id",
    "proof",
    "service_endorsements",
    "signature",
}
_LEAF_MEMBERS = {"claims_digest", "commit_evidence", "write_set_digest"}


def _check_members(members: dict[str, Any], known: set[str]) -> dict[str, Any]:
    """Refuse what would stay unchecked. Null counts as absent."""
    require(members.keys() <= known, _NOT_BARE)
    return {name: value for name, value in members.items() if value is not None}


def _parse_step(step: dict[str, str]) -> tuple[bool, bytes]:
    step = _check_members(step, {"left", "right"})
    is_left = "left" in step
    require(is_left != ("right" in step), "a step needs exactly one of left and right")
    return is_left, parse_digest(step["left" if is_left else "right"])


def _parse_pem(text: str) -> x509.Certificate:
    return x509.load_pem_x509_certificate(text.encode())


def _encode_pem(cert: x509.Certificate) -> str:
    return cert.public_bytes(Encoding.PEM).decode()


class JSONReceipt:
    """A root that a node has signed."""

    def __init__(self, data: bytes) -> None:
        members = _check_members(json.loads(data.decode("utf-8-sig")), _MEMBERS)
        leaf, steps = _check_members(members["leaf_components"], _LEAF_MEMBERS), members["proof"]
        endorsements = members.get("service_endorsements", [])
        require(isinstance(steps, list) and isinstance(endorsements, list), "a list is malformed")
        require(len(endorsements) <= _MAX_ENDORSEMENTS, "the receipt has too many endorsements")
        self.inclusion = Inclusion(
            parse_digest(leaf["write_set_digest"]),
            leaf["commit_evidence"],
            parse_digest(leaf["claims_digest"]) if "claims_digest" in leaf else None,
            [_parse_step(step) for step in steps],
        )
        cosigned = members.get("cosignatures")
        self.cosignatures = None if cosigned is None else Statement(cosigned)
        self._node_id = members["node_id"]
        self._node = _parse_pem(members["cert"])
        self._endorsements = [_parse_pem(text) for text in endorsements]
        self._ca_endorsement = members.get("ca_endorsement")
        self._signature = base64.b64decode(members["signature"])
        is_exact = base64.b64encode(self._signature).decode() == members["signature"]
        require(is_exact, "the signature is not base64")

    def verify(self, trusted: x509.Certificate) -> None:
        certified = None if self._ca_endorsement is None else _parse_pem(self._ca_endorsement)
        service = certificates.resolve_service(trusted, certified)
        require(certificates.key_id(self._node) == self._node_id, "the node's id is another key's")
        require(not certificates.constraints(self._node).ca, "the signer is no node")
        for cert, issuer in pairwise([self._node, *self._endorsements, service]):
            certificates.verify_issued(cert, issuer)
        algorithm = ec.ECDSA(utils.Prehashed(hashes.SHA256()))
        key = certificates.public_key(self._node)
        key.verify(self._signature, self.inclusion.root(), algorithm)

    def encode(self) -> bytes:
        """Write the receipt as a node does."""
        leaf = self.inclusion
        members: dict[str, Any] = {
            "cert": _encode_pem(self._node),
            "leaf_components": {
                "claims_digest": (leaf.claims_digest or b"").hex(),
                "commit_evidence": leaf.evidence,
                "write_set_digest": leaf.write_set_digest.hex(),
            },
            "node_id": self._node_id,
            "proof": [{"left" if left else "right": sibling.hex()} for left, sibling in leaf.path],
            "signature": base64.b64encode(self._signature).decode(),
        }
        if self._ca_endorsement:
            members["ca_endorsement"] = _encode_pem(_parse_pem(self._ca_endorsement))
        if self.cosignatures:
            members["cosignatures"] = self.cosignatures.members()
        if self._endorsements:
            members["service_endorsements"] = [_encode_pem(cert) for cert in self._endorsements]
        return json.dumps(members, sort_keys=True, separators=(",", ":")).encode()


def _check_digest(digest: bytes) -> bytes:
    require(len(digest) == _DIGEST_BYTES, "a digest is not SHA-256")
    return digest


def _parse_cose_step(step: object) -> tuple[bool, bytes]:
    match step:
        case [bool(is_left), bytes(sibling)]:
            return is_left, _check_digest(sibling)
    raise VerificationError("a step of the path is malformed")


def _parse_cose_inclusion(proofs: Any) -> Inclusion:
    require(isinstance(proofs, list) and len(proofs) == 1, "the receipt needs exactly one proof")
    parts = cose.check_labels(cose.decode(proofs[0]))
    match parts.pop(_LEAF), parts.pop(_PATH):
        case [bytes(write_set), str(evidence), bytes(claims)], list(steps) if steps and not parts:
            path = [_parse_cose_step(step) for step in steps]
            return Inclusion(_check_digest(write_set), evidence, _check_digest(claims), path)
    raise VerificationError("the receipt has no leaf with a path")


def _parse_chain(x5chain: object) -> list[x509.Certificate]:
    match x5chain:
        case bytes(service):
            return [x509.load_der_x509_certificate(service)]
        case [bytes(earlier), bytes(service)]:
            return [x509.load_der_x509_certificate(der) for der in (earlier, service)]
    return []


class COSEReceipt:
    """A root that the service has signed."""

    cosignatures = None

    def __init__(self, data: bytes) -> None:
        self._message = cose.parse_detached(data)
        header, unprotected = self._message.header, self._message.unprotected
        is_root = header[cose.TREE_KIND] == _CCF_TREE and header[cose.CWT_CLAIMS][_ISSUED_AT] >= 0
        require(is_root, "the signature is not of a ledger's root")
        proofs = cose.check_labels(unprotected[cose.PROOFS])
        self.inclusion = _parse_cose_inclusion(proofs[_INCLUSION])
        self._chain = _parse_chain(unprotected.get(cose.X5CHAIN))
        require(self.encode() == data, _NOT_BARE)

    def verify(self, trusted: x509.Certificate) -> None:
        signer = certificates.resolve_service(trusted, self._chain[-1] if self._chain else None)
        if certificates.is_authority(trusted) and len(self._chain) > 1:
            certificates.verify_issued(self._chain[0], signer)
            signer = self._chain[0]
            require(certificates.constraints(signer).ca, "the signer is no earlier service")
        require(self._is_signer(signer), "another service signed the receipt")
        self._message.verify(certificates.public_key(signer), self.inclusion.root())
        view, seqno = self.inclusion.transaction()
        signed_view, signed_seqno = parse_transaction_id(self._message.header["ccf.v1"]["txid"])
        is_later = signed_seqno > seqno and signed_view >= view
        require(is_later, "the signature is older than the transaction")

    def _is_signer(self, cert: x509.Certificate) -> bool:
        return bool(self._message.header[cose.KEY_ID] == certificates.key_id(cert).encode())

    def encode(self) -> bytes:
        """Write the receipt as a node does."""
        unprotected: dict[int, object] = {}
        if self._chain and self._is_signer(self._chain[0]):
            chain = [cert.public_bytes(Encoding.DER) for cert in self._chain]
            unprotected[cose.X5CHAIN] = chain if len(chain) > 1 else chain[0]
        leaf = self.inclusion
        parts = [leaf.write_set_digest, leaf.evidence, leaf.claims_digest]
        unprotected[cose.PROOFS] = {_INCLUSION: [cbor2.dumps({_LEAF: parts, _PATH: leaf.path})]}
        return cose.encode(self._message.protected, unprotected, None, self._message.signature)


Receipt = JSONReceipt | COSEReceipt


def parse_receipt(data: bytes) -> Receipt:
    require(len(data) <= _MAX_RECEIPT_BYTES, "the receipt is too large")
    return COSEReceipt(data) if data.startswith(cose.TAG) else JSONReceipt(data)
