"""What both clients share: their settings, and how arguments become a call."""

import math
import re
import ssl
import time
from collections.abc import Awaitable, Mapping, Sequence

import httpx
from cryptography.hazmat.primitives.serialization import Encoding

from . import _certificates as certificates
from ._attempt import Replies
from ._call import PROOF, Call, is_https, new_key
from ._credentials import Certificate, Credential, Signer, Token, encode_body
from ._renewal import Identities

Headers = Mapping[str, str] | None

_EVENT_WAIT_SECONDS = 20
_COSE = "application/cose"
_NAME = re.compile(r"[\w!#$%&'*+.^`|~-]+", re.ASCII)
_VALUE = re.compile(r"([!-~]([ -~]*[!-~])?)?")
_RESERVED = (
    "content-length",
    "idempotency-key",
    "transfer-encoding",
    "x-concordat-attempt",
    "x-concordat-wait",
)


class Session:
    """The addresses, trust and credential of a client."""

    def __init__(
        self,
        urls: str | Sequence[str],
        ca: certificates.PEM | None,
        credential: Credential | None,
        proxy: str | None,
        tls: ssl.SSLContext | None,
    ) -> None:
        self._nodes = [_parse_url(u) for u in (urls.split(",") if isinstance(urls, str) else urls)]
        if not self._nodes:
            raise ValueError("name the address of at least one node")
        if not isinstance(credential, Credential | None):
            raise TypeError("the credential must be a Certificate, a Token or a Signer")
        self._credential = credential
        self.node = 0  # where the next call begins; any value is right, so threads need no lock
        self.answered_at = -math.inf
        self.replies = Replies()
        self.proxy = None if proxy is None else _parse_proxy(proxy)
        trusted = None if ca is None else certificates.read_pem(ca)  # a renewal changes no trust
        self.identities = Identities(
            credential if isinstance(credential, Certificate) else None,
            lambda: _prepare_tls(tls, trusted, credential),
        )

    def note_answer(self) -> None:
        self.answered_at = time.monotonic()

    def fetch_token(self) -> str | Awaitable[str] | None:
        if not isinstance(self._credential, Token):
            return None
        source = self._credential.source
        return (source() if callable(source) else source) or ""

    def write(
        self, method: str, path: str, body: object, key: str | None, headers: Headers
    ) -> Call:
        if method.upper() in ("GET", "HEAD", "OPTIONS"):
            raise ValueError("submit is for writes: use read")
        if key == "":
            raise ValueError("the key is empty, so a repeat could write twice: read what happened")
        if key is not None and not re.fullmatch(r"[!-~]{1,255}", key):
            raise ValueError("a key needs 1 to 255 visible ASCII characters: use new_key()")
        call = self._new_call(method, path, body, headers)
        call.writes, call.wait = True, PROOF
        call.key, call.is_programs_key = key or new_key(), key is not None
        return call

    def read(self, path: str, headers: Headers, *, linearizable: bool, proof: bool) -> Call:
        call = self._new_call("GET", path, None, headers)
        if proof:
            call.wait = PROOF
        elif linearizable:
            call.headers["x-concordat-read"] = "linearizable"
        return call

    def page(self, path: str, *, linearizable: bool) -> Call:
        call = self.read(path, None, linearizable=linearizable, proof=False)
        call.is_patient = True
        return call

    def poll(self, path: str, cursor: str) -> Call:
        path, _, given = path.partition("?")
        query = httpx.QueryParams(given).set("wait", _EVENT_WAIT_SECONDS)
        if cursor:
            query = query.set("after", cursor)
        call = self._new_call("GET", f"{path}?{query}", None, None)
        call.is_patient = call.is_poll = True
        return call

    def fetch_receipt(self, transaction_id: str, node: int) -> Call:
        path = f"/node/receipt?{httpx.QueryParams(transaction_id=transaction_id)}"
        return Call(self._nodes, node, "GET", path, httpx.Headers(), b"", is_for_receipt=True)

    def _new_call(self, method: str, path: str, body: object, extra: Headers) -> Call:
        if not _NAME.fullmatch(method):
            raise ValueError("the method must be a word like POST")
        if not path.startswith("/") or "#" in path or not path.isprintable():
            raise ValueError("the path must be like /app/notes/1, with special characters escaped")
        headers = _validate_headers(extra or {})
        content, content_type = encode_body(body)
        if isinstance(self._credential, Signer) and headers.get("content-type") != _COSE:
            content = self._credential.sign(content, method=method, target=path)
            headers["content-type"] = _COSE
        elif content_type:
            headers.setdefault("content-type", content_type)
        return Call(self._nodes, self.node, method, path, headers, content)


def _prepare_tls(
    tls: ssl.SSLContext | None, ca: certificates.PEM | None, credential: Credential | None
) -> ssl.SSLContext:
    if tls is None:
        if ca is None:
            raise ValueError("name the certificate to trust, such as ca_cert.pem")
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)  # without the system's authorities
        if isinstance(credential, Certificate):
            certificates.check_chain_file(credential.cert)
            tls.load_cert_chain(credential.cert, credential.key)
    elif tls.verify_mode != ssl.CERT_REQUIRED or not tls.check_hostname:
        raise ValueError("the ssl_context must verify certificates and host names")
    elif isinstance(credential, Certificate):  # all users of the context would become that caller
        raise ValueError(
            "load the client certificate into the ssl_context, and give no Certificate"
        )
    if ca is not None:
        for cert in certificates.load_trust(ca):
            tls.load_verify_locations(cadata=cert.public_bytes(Encoding.DER))
    return tls


def _parse_proxy(text: str) -> httpx.Proxy:
    try:
        url = httpx.URL(text)
    except httpx.InvalidURL:  # its message could quote the password
        url = httpx.URL()
    if url.scheme not in ("http", "https") or not url.host or url.raw_path != b"/":
        raise ValueError("the proxy must be like http://HOST:PORT or https://USER:PASSWORD@HOST")
    tls = ssl.create_default_context() if url.scheme == "https" else None
    return httpx.Proxy(url, ssl_context=tls)


def _parse_url(text: str) -> str:
    try:
        url = httpx.URL(text)
    except httpx.InvalidURL:
        url = httpx.URL()
    if not is_https(url) or url.userinfo or url.raw_path != b"/":
        raise ValueError("each address must be like https://HOST:PORT")
    return "https://" + url.netloc.decode()


def _validate_headers(headers: Mapping[str, str]) -> httpx.Headers:
    for name, value in headers.items():
        if not _NAME.fullmatch(name) or not _VALUE.fullmatch(value):
            raise ValueError("a header must be one line of ASCII, without blanks around it")
        if name.lower() in _RESERVED:
            raise ValueError(f"the client sets {name} itself: leave it out")
    return httpx.Headers(headers)


def authorize(call: Call, token: object) -> None:
    """Add a token. It is validated here, because the HTTP stack would quote a malformed one."""
    if token is None:
        return
    if not isinstance(token, str):
        raise TypeError("a token must be a str, and only connect_async awaits one")
    if not re.fullmatch(r"[!-~]+", token.strip()):
        raise ValueError("a token must be one word of ASCII")
    call.headers["authorization"] = "Bearer " + token.strip()
