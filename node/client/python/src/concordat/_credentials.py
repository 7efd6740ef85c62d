"""The three ways in which a caller authenticates."""

import json
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field

import httpx
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from . import _certificates as certificates
from . import _cose as cose


def encode_body(body: object) -> tuple[bytes, str | None]:
    """Return the bytes and the content type of a body."""
    match body:
        case None:
            return b"", None
        case bytes() | bytearray() | memoryview():
            return bytes(body), "application/octet-stream"
        case str():
            return body.encode(), "text/plain"
    text = json.dumps(body, separators=(",", ":"), allow_nan=False)
    json.loads(text, object_pairs_hook=_check_names)
    return text.encode(), "application/json"


def _check_names(members: list[tuple[str, object]]) -> None:
    if len(dict(members)) < len(members):
        raise ValueError('JSON would lose a value: a dict has two keys like 1 and "1"')


@dataclass(frozen=True)
class Certificate:
    """A client certificate for TLS: the paths of its two PEM files, which may be renewed."""

    cert: certificates.FilePath
    key: certificates.FilePath = field(repr=False)


@dataclass(frozen=True)
class Token:
    """A bearer token, or a function that gives one for each call. `AsyncClient` awaits it."""

    source: str | Callable[[], str | Awaitable[str]] = field(repr=False)


class Signer:
    """Signs method, target and body of each request, for the policy `user_cose_sign1`."""

    def __init__(
        self, cert: certificates.PEM, key: certificates.PEM, *, message_type: str | None = None
    ) -> None:
        candidates = certificates.load(cert)
        private = serialization.load_pem_private_key(certificates.read_pem(key), password=None)
        if not (
            isinstance(private, ec.EllipticCurvePrivateKey) and private.curve.name in cose.SUITES
        ):
            raise ValueError("the key must be on P-256, P-384 or P-521")
        certificate = next((c for c in candidates if c.public_key() == private.public_key()), None)
        if certificate is None:
            raise ValueError("the key does not belong to the certificate")
        self._key = private
        user_id = certificate.fingerprint(hashes.SHA256()).hex()
        self._header: dict[int | str, object] = {cose.KEY_ID: user_id.encode()}
        if message_type is not None:
            self._header["ccf.msg.type"] = message_type

    def sign(self, body: object, *, method: str | None = None, target: str | None = None) -> bytes:
        """Return the COSE message of a body. No two are equal, so keep it to repeat a call.

        Without `method` and `target`, the path with its query, it is good at any endpoint.
        """
        payload, _ = encode_body(body)
        header = {**self._header, "ccf.msg.created_at": int(time.time())}
        if method is not None:
            header[cose.METHOD] = method.upper()
        if target is not None:
            if not target.startswith("/"):
                raise ValueError("the target must be like /app/notes/1")
            header[cose.TARGET] = httpx.URL("https://node" + target).raw_path.decode()  # as sent
        return cose.sign(self._key, header, payload)


Credential = Certificate | Token | Signer
