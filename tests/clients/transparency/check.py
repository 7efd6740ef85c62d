"""Uses a transparency service with pyscitt and scitt-cose, as they are published.

    check.py URL SERVICE_CERT FOLDER

FOLDER has member_cert.pem and member_privk.pem of a member who is a majority. Each run leaves a
statement there, and checks those of the runs before it. The service must have more than a page of
entries. No key is looked for anywhere but at URL.
"""

import hashlib
import sys
import uuid
from collections.abc import Callable
from pathlib import Path
from typing import Any

import cbor2
import httpx
import scitt_cose
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519
from loguru import logger
from pyscitt import crypto, governance, verify
from pyscitt.client import Client, ServiceError
from pyscitt.local_key_sign_client import LocalKeySignClient

PROBLEM = "application/concise-problem-details+cbor"
PAGE = 1000
URL, SERVICE_CERT, FOLDER = sys.argv[1], sys.argv[2], Path(sys.argv[3])

logger.remove()
member = LocalKeySignClient(
    (FOLDER / "member_cert.pem").read_text(), (FOLDER / "member_privk.pem").read_text()
)
client = Client(URL, cacert=SERVICE_CERT, member_auth=member, wait_time=0.1)


class Authority:
    """A certificate authority, and the did:x509 of its signers."""

    def __init__(self) -> None:
        self.key = crypto.generate_keypair(kty="ec")[0]
        self.cert = crypto.generate_cert(self.key, ca=True)
        self.did = f"did:x509:0:sha256:{crypto.get_cert_fingerprint_b64url(self.cert)}::eku:2.999"

    def sign(self, alg: str = "ES256", did: str = "", subject: str = "tool", **kind: str) -> bytes:
        key = crypto.generate_keypair(**(kind or {"kty": "ec"}))[0]
        leaf = crypto.generate_cert(key, issuer=(self.cert, self.key), add_eku="2.999")
        signer = crypto.Signer(key, algorithm=alg, x5c=[leaf, self.cert], issuer=did or self.did)
        content = {"nonce": uuid.uuid4().hex}
        return bytes(crypto.sign_json_statement(signer, content, feed=subject, cwt=True))


trusted = Authority()


def send_here(request: httpx.Request) -> None:
    """Sends pyscitt's request for an issuer's keys to the service under test."""
    here = httpx.URL(URL)
    request.url = request.url.copy_with(host=here.host, port=here.port)


def check_transparent(transparent: bytes, signed: bytes) -> None:
    keys = verify.StaticTrustStore(cose_keys=client.get_scitt_keys())
    assert len(verify.verify_transparent_statement(transparent, keys, signed)) == 1


def register(signed: bytes, by: Any = client) -> str:
    submission = by.submit_signed_statement_and_wait(signed)
    check_transparent(submission.response_bytes, signed)
    return str(submission.tx)


def with_part(signed: bytes, index: int, value: object) -> bytes:
    parts = list(cbor2.loads(signed).value)
    parts[index] = value
    return bytes(cbor2.dumps(cbor2.CBORTag(18, parts)))


def expect_error(code: str, call: Callable[..., object], *args: object) -> None:
    try:
        call(*args)
    except ServiceError as e:
        assert (e.code, e.headers["content-type"]) == (code, PROBLEM), e
    else:
        raise AssertionError(f"no {code}")


def check_each_api_version() -> None:
    register(trusted.sign())
    register(trusted.sign(), client.replace(api_version="2025-01-31-preview"))
    signed = trusted.sign()
    submission = client.submit_signed_statement_wait_for_commit(signed)
    assert client.get_receipt(submission.tx) == submission.response_bytes
    check_transparent(client.get_transparent_statement(submission.tx), signed)


def check_scrapi_with_the_second_verifier() -> None:
    signed, session = trusted.sign(), client.replace(api_version=None).session
    response = session.post("/entries", content=signed, headers={"content-type": "application/cose"})
    location = response.headers["location"]
    assert response.status_code in (201, 202) and location.startswith(URL + "/entries/")
    while not response.content:
        response = session.get(location).raise_for_status()
    key = x509.load_pem_x509_certificate(Path(SERVICE_CERT).read_bytes()).public_key()
    pem = key.public_bytes(serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo)
    for statement, valid in ((signed, True), (signed + b"x", False)):
        leaf = hashlib.sha256(statement).hexdigest()
        result = scitt_cose.verify_receipt(response.content, leaf_entry_hex=leaf, log_public_key_pem=pem)
        assert result.ok == valid, result.errors


def check_other_algorithms() -> None:
    register(trusted.sign("ES384", kty="ec", ec_curve="P-384"))
    register(trusted.sign("PS384", kty="rsa"))
    # pyscitt makes no certificate for Ed25519, so this one is like one that it made.
    like, root = cbor2.loads(cbor2.loads(trusted.sign()).value[0])[33]
    model, key = x509.load_der_x509_certificate(like), ed25519.Ed25519PrivateKey.generate()
    authority = serialization.load_pem_private_key(trusted.key.encode(), None)
    assert isinstance(authority, ec.EllipticCurvePrivateKey)
    leaf = x509.CertificateBuilder(
        model.issuer, model.subject, key.public_key(), 1,
        model.not_valid_before_utc, model.not_valid_after_utc, list(model.extensions),
    ).sign(authority, hashes.SHA256())
    chain = [leaf.public_bytes(serialization.Encoding.DER), root]
    header = cbor2.dumps({1: -8, 15: {1: trusted.did, 2: "tool"}, 33: chain})
    signature = key.sign(cbor2.dumps(["Signature1", header, b"", b"payload"]))
    register(cbor2.dumps(cbor2.CBORTag(18, [header, {}, b"payload", signature])))


def check_lists() -> None:
    subject = f"R&D {uuid.uuid4()}"
    both = [trusted.sign(subject=subject), trusted.sign(subject=subject)]
    ids = [register(signed) for signed in both]
    for query, want in (
        ({"subject": subject}, ids),
        ({"digest": hashlib.sha256(both[1]).hexdigest()}, ids[1:]),
    ):
        found: list[str] = []
        link = "/entries/txIds"
        while link:
            page = client.get(link, params=query, retry_on=[503]).json()
            found, link = found + page["transactionIds"], page.get("nextLink")
        assert found == want, found
    everything = list(client.enumerate_statements(start=1))
    assert len(set(everything)) == len(everything) > PAGE and everything[-2:] == ids


def check_refusals() -> None:
    other, good = Authority(), trusted.sign()
    for code, signed in (
        ("InvalidInput", good[:-1]),
        ("InvalidInput", with_part(good, 2, b"another payload")),
        ("InvalidInput", other.sign(did=trusted.did)),
        ("PayloadTooLarge", with_part(good, 2, bytes(20_000))),
        ("PolicyFailed", other.sign()),
    ):
        expect_error(code, client.submit_signed_statement, signed)
    expect_error("No such key", client.get_scitt_key, "00")
    expect_error("ResourceNotFound", client.get, "/nothing")


def check_keys_and_earlier_entries() -> None:
    signed = trusted.sign()
    (FOLDER / f"{register(signed)}.cose").write_bytes(signed)
    https = httpx.Client(verify=SERVICE_CERT, event_hooks={"request": [send_here]})
    by_issuer = verify.DynamicTrustStore(verify.DynamicTrustStoreClient(https), ["scitt.example"])
    for file in FOLDER.glob("*.cose"):
        transparent = client.get_transparent_statement(file.stem)
        check_transparent(transparent, file.read_bytes())
        verify.verify_transparent_statement(transparent, by_issuer, file.read_bytes())
    keys = client.get_scitt_keys()
    assert [client.get_scitt_key(key[2]) for key in keys] == keys
    print(f"keys: {len(keys)}, entries: {len(list(FOLDER.glob('*.cose')))}")


def main() -> None:
    policy = f'export function apply(h) {{ return h.cwt.iss === "{trusted.did}" || "unknown"; }}'
    settings = {
        "authentication": {"allowUnauthenticated": True},
        "policy": {"policyScript": policy},
        "maxSignedStatementBytes": 10_000,
    }
    client.governance.propose(governance.set_scitt_configuration_proposal(settings), must_pass=True)
    assert client.get("/configuration").json() == settings
    assert client.get_version()["version"].count(".") == 2
    check_each_api_version()
    check_scrapi_with_the_second_verifier()
    check_other_algorithms()
    check_lists()
    check_refusals()
    check_keys_and_earlier_entries()


main()
