"""Proofs of answers, as docs/spec/proofs.md describes them. The argument is the file of vectors."""

import base64
import json
import sys
from pathlib import Path
from typing import Any

import cbor2
from cryptography.hazmat.primitives.serialization import Encoding
from cryptography.x509 import load_der_x509_certificate
from proofs import cose_receipt, json_receipt

from ledger import Refused, certificate, issued, need, sha

PARTS = ("claims", "request", "response", "receipt_bytes")
MEMBERS = {"ca_endorsement", "cert", "leaf_components", "node_id", "proof", "service_endorsements", "signature"}


def compact(value: Any, sort_keys: bool = False) -> bytes:
    return json.dumps(value, separators=(",", ":"), sort_keys=sort_keys, ensure_ascii=False).encode()


def build(parts: list[bytes]) -> bytes:
    encoded = {name: base64.urlsafe_b64encode(part).rstrip(b"=").decode() for name, part in zip(PARTS, parts)}
    return compact({"version": "concordat-proof/1", **encoded, "receipt_digest": sha(parts[3]).hex()})


def signer(chain: list[str], trusted: str, is_authority: bool) -> str:
    """Returns the certificate of the service that must vouch for the receipt."""
    if not is_authority:
        return trusted
    need(chain and all(map(issued, chain, [*chain[1:], trusted])), "not certified by the authority")
    return chain[0]


def json_leaf(receipt: bytes, trusted: str, is_authority: bool) -> tuple[str, bytes]:
    """Returns the commit evidence and the claims digest."""
    r = json.loads(receipt)
    need(set(r) <= MEMBERS and compact(r, sort_keys=True) == receipt, "not a node's JSON")
    digests = compact([r["leaf_components"], r["proof"]])
    need(digests == digests.lower(), "upper-case hex")
    chain = [r["ca_endorsement"]] if "ca_endorsement" in r else []
    for pem in [r["cert"], *r.get("service_endorsements", []), *chain]:
        need(certificate(pem).public_bytes(Encoding.PEM).decode() == pem, "not a node's PEM")
    return r["leaf_components"]["commit_evidence"], json_receipt(receipt, signer(chain, trusted, is_authority))[2]


def cose_leaf(receipt: bytes, trusted: str, is_authority: bool) -> tuple[str, bytes]:
    message = cbor2.loads(receipt)
    header = message.value[1]
    need(set(header) <= {33, 396} and cbor2.dumps(message, canonical=True) == receipt, "not a node's COSE")
    ders = header.get(33, [])
    if isinstance(ders, bytes):
        ders = [ders]
    chain = [load_der_x509_certificate(der).public_bytes(Encoding.PEM).decode() for der in ders]
    evidence = cbor2.loads(header[396][-1][0])[1][1]
    return evidence, cose_receipt(receipt, signer(chain, trusted, is_authority), [])[2]


def verify(case: dict[str, Any], trusted: str, is_authority: bool) -> None:
    file = case["file"].encode()
    members = json.loads(file)
    parts = [base64.urlsafe_b64decode(members[name] + "==") for name in PARTS]
    need(build(parts) == file, "another encoding")
    text, request, response, receipt = parts
    leaf = json_leaf if receipt.startswith(b"{") else cose_leaf
    evidence, digest = leaf(receipt, trusted, is_authority)
    need(digest == sha(b"concordat/answer/v1\0", sha(evidence.encode()), sha(text)), "not the stamp")
    claims = json.loads(text)
    need(claims["version"] == "concordat-answer/1", "another version")
    need(claims["request_digest"] == sha(request).hex(), "another request")
    need(claims["response_digest"] == sha(response).hex(), "another response")
    need(case.get("txid") in (None, evidence.split(":")[1]), "another transaction")
    if "claims" in case:
        demanded = base64.b64decode(case["claims"])
        need(claims.get("claims_digest") == sha(demanded).hex(), "other claims")
        need(claims.get("inference") or not demanded.startswith(b'{"version":"concordat-inference/'), "no inference")


def app_digest(bundle: dict[str, Any]) -> str:
    rows = [("module", "/" + m["name"], m["module"].encode()) for m in bundle["modules"]]
    for path, verbs in bundle["metadata"]["endpoints"].items():
        for verb, endpoint in verbs.items():
            stored = {**endpoint, "js_module": "/" + endpoint["js_module"]}
            rows.append(("endpoint", f"{verb.upper()} {path}", compact(stored, sort_keys=True)))
    lines = sorted(f"{kind} {sha(key.encode()).hex()} {sha(value).hex()}\n" for kind, key, value in rows)
    digest: bytes = sha(b"concordat/app/v1\n", "".join(lines).encode())
    return digest.hex()


def main() -> None:
    vectors = json.loads(Path(sys.argv[1]).read_bytes())
    need(app_digest(vectors["bundle"]) == vectors["app_digest"], "another digest of the app")
    for case in vectors["proofs"]:
        refusal = None
        try:
            verify(case, vectors["certificates"][case["trust"]], case["trust"] == "authority")
        except Refused as error:
            refusal = error
        need((refusal is None) == case["valid"], f"{case['name']}: {refusal}")
    print(len(vectors["proofs"]), "verdicts agree")


if __name__ == "__main__":
    main()
