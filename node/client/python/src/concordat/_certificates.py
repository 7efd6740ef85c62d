"""Who certifies whom. Dates do not count, since ledgers outlast certificates."""

import codecs
import hashlib
import os
import re
from contextlib import suppress
from pathlib import Path

from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from ._errors import VerificationError, require

FilePath = str | os.PathLike[str]
PEM = bytes | FilePath
"""The bytes of a PEM file, or its path."""


def read_pem(source: PEM) -> bytes:
    if isinstance(source, bytes):
        return source
    if "-----BEGIN" in os.fspath(source):  # the error of a missing file would quote a private key
        raise ValueError("pass PEM as bytes: a str is the path of a file")
    return Path(source).read_bytes()


def _count_certificates(pem: bytes) -> int:
    """Count also those that have lost one boundary, or were saved as UTF-16."""
    narrow = pem.replace(b"\0", b"")
    return max(
        len(re.findall(boundary + rb" (?:X509 |TRUSTED )?CERTIFICATE-----", narrow))
        for boundary in (b"BEGIN", b"END")
    )


def check_chain_file(path: FilePath) -> None:
    """Refuse a file of which OpenSSL would skip a certificate, such as an indented one."""
    pem = read_pem(path)
    begun = re.findall(rb"(?m)^(?:\xef\xbb\xbf)?-----BEGIN [A-Z0-9 ]*CERTIFICATE-----", pem)
    if len(begun) < _count_certificates(pem):
        raise ValueError("a certificate of the client is damaged or indented: copy the file again")


def load(source: PEM) -> list[x509.Certificate]:
    """Read all certificates of a file."""
    pem = read_pem(source)
    with suppress(ValueError):
        certs = x509.load_pem_x509_certificates(pem)
        if len(certs) == _count_certificates(pem):  # it skips one that is cut off
            return certs
    raise ValueError("a certificate is damaged, or not in PEM: pass a file like ca_cert.pem")


def load_trust(source: PEM) -> list[x509.Certificate]:
    """Read the certificates to trust. Refuse a pin, since its code would stay unchecked."""
    data = read_pem(source).removeprefix(codecs.BOM_UTF8)
    if data.lstrip().startswith(b"{"):
        raise ValueError(
            "this is a pin, and the library cannot check its code: use `concordat proxy --pin` or"
            " `concordat receipt verify --pin`, or pass ca_cert.pem to trust any code that members"
            " admit"
        )
    return load(data)


def public_key(cert: x509.Certificate) -> ec.EllipticCurvePublicKey:
    key = cert.public_key()
    if not isinstance(key, ec.EllipticCurvePublicKey):
        raise VerificationError("the signer's key is not on an elliptic curve")
    return key


def key_id(cert: x509.Certificate) -> str:
    der = cert.public_key().public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
    return hashlib.sha256(der).hexdigest()


def constraints(cert: x509.Certificate) -> x509.BasicConstraints:
    try:
        return cert.extensions.get_extension_for_class(x509.BasicConstraints).value
    except x509.ExtensionNotFound:
        return x509.BasicConstraints(ca=False, path_length=None)


def _usage(cert: x509.Certificate) -> x509.KeyUsage | None:
    try:
        return cert.extensions.get_extension_for_class(x509.KeyUsage).value
    except x509.ExtensionNotFound:
        return None


def _has_profile(cert: x509.Certificate, *, path_length: int, signs: bool) -> bool:
    usage = x509.KeyUsage(
        digital_signature=signs,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        key_cert_sign=True,
        crl_sign=False,
        encipher_only=False,
        decipher_only=False,
    )
    return constraints(cert).path_length == path_length and _usage(cert) == usage


def is_authority(cert: x509.Certificate) -> bool:
    return _has_profile(cert, path_length=1, signs=False)


def verify_issued(cert: x509.Certificate, issuer: x509.Certificate) -> None:
    usage = _usage(issuer)
    may_issue = constraints(issuer).ca and (usage is None or usage.key_cert_sign)
    require(may_issue, "a certificate has an issuer that is no service")
    try:
        cert.verify_directly_issued_by(issuer)
    except InvalidSignature, ValueError:
        raise VerificationError("the trusted certificate does not endorse the signer") from None


def resolve_service(
    trusted: x509.Certificate, endorsement: x509.Certificate | None
) -> x509.Certificate:
    """Return the trusted service, or the one that the trusted authority has certified."""
    if not is_authority(trusted):
        return trusted
    if endorsement is None:
        raise VerificationError("no authority is in the receipt: verify it with service_cert.pem")
    is_service = _has_profile(endorsement, path_length=0, signs=True)
    require(is_service, "the authority has not certified a service")
    verify_issued(endorsement, trusted)
    return endorsement
