"""Mock nodes on loopback, with real TLS, and both clients behind one interface."""

import asyncio
import base64
import datetime
import inspect
import ipaddress
import json
import queue
import select
import socket
import ssl
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from socketserver import TCPServer
from types import SimpleNamespace
from typing import Any

import concordat
import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

PATIENCE_SECONDS = 30


def write_identity(path: Path) -> Path:
    """Write a self-signed certificate for loopback and its key into one file."""
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name.from_rfc4514_string(f"CN={path.stem}")
    now, day = datetime.datetime.now(datetime.UTC), datetime.timedelta(days=1)
    loopback = x509.SubjectAlternativeName([x509.IPAddress(ipaddress.ip_address("127.0.0.1"))])
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1, now - day, now + day)
    cert = builder.add_extension(loopback, critical=False).sign(key, hashes.SHA256())
    pem, form = serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8
    path.write_bytes(
        cert.public_bytes(pem) + key.private_bytes(pem, form, serialization.NoEncryption())
    )
    return path


class Handler(BaseHTTPRequestHandler):
    server: Node

    def do_POST(self) -> None:
        step = self.server.step
        self.body = self.rfile.read(int(self.headers.get("content-length", 0)))
        self.server.seen[-1] = self
        if step.get("fail") == "silent":
            self.rfile.read()
        if "fail" in step:
            return
        error = {"error": {"code": step.get("code"), "message": step.get("message")}}
        body = step.get("bytes") or json.dumps(step.get("body", error)).encode()
        if step.get("status") == 204:
            body = b""
        self.send_response_only(step.get("status", 200))
        if step.get("replies"):
            self.send_header("x-concordat-reply-to", self.headers["x-concordat-attempt"])
        for name, value in step.get("headers", {}).items():
            self.send_header(name, value)
        self.send_header("content-length", str(len(body) + step.get("missing_bytes", 0)))
        self.end_headers()
        self.wfile.write(body)

    do_DELETE = do_GET = do_OPTIONS = do_PUT = do_POST


class Node(TCPServer):
    """Takes a step of its script for each connection, as in retries.json. The last one repeats."""

    def __init__(self, identity: Path, script: list[dict[str, Any]]) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"https://127.0.0.1:{self.server_address[1]}"
        self.script = script
        self.step: dict[str, Any] = {}
        self.seen: list[Handler | None] = []  # None for a connection without a request
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.tls.load_cert_chain(identity)

    def finish_request(self, request: Any, client_address: Any) -> None:
        self.step = self.script[min(len(self.seen), len(self.script) - 1)]
        self.seen.append(None)
        request.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if self.step.get("fail") != "connect":
            with suppress(OSError), self.tls.wrap_socket(request, server_side=True) as connection:
                Handler(connection, client_address, self)


class KeepAliveHandler(BaseHTTPRequestHandler):
    """Answers with the path and the client's port. Paths with `hold` wait for `release`."""

    server: Server
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self) -> None:
        self.rfile.read(int(self.headers.get("content-length", 0)))
        if "hold" in self.path:
            self.server.held.put(self.path)
            self.server.release.wait()
        body = json.dumps([self.path, self.client_address[1]]).encode()
        self.send_response_only(200)
        if "foreign" in self.path and len(self.server.ports) == 1:
            self.send_header("x-concordat-reply-to", "another")
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_DELETE = do_OPTIONS = do_POST = do_PUT = do_GET

    def do_CONNECT(self) -> None:
        is_admitted = self.headers["proxy-authorization"] == "Basic " + base64.b64encode(
            b"me:s3cret"
        ).decode("ascii")
        self.close_connection = True
        self.send_response_only(200 if is_admitted else 407)
        self.end_headers()
        if not is_admitted:
            return
        with socket.create_connection(("127.0.0.1", int(self.path.split(":")[1]))) as node:
            other = {node: self.connection, self.connection: node}
            while data := (source := select.select(list(other), [], [])[0][0]).recv(1 << 16):
                other[source].sendall(data)


class Server(ThreadingHTTPServer):
    """A node that keeps its connections, and a proxy that takes CONNECT."""

    request_queue_size = 128

    def __init__(self, identity: Path | None) -> None:
        super().__init__(("127.0.0.1", 0), KeepAliveHandler)
        self.url = f"{'https' if identity else 'http'}://127.0.0.1:{self.server_address[1]}"
        self.ports: list[int] = []
        self.held: queue.Queue[str] = queue.Queue()
        self.release = threading.Event()
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER) if identity else None
        if self.tls and identity:
            self.tls.load_cert_chain(identity)

    def finish_request(self, request: Any, client_address: Any) -> None:
        self.ports.append(client_address[1])
        with suppress(OSError), ExitStack() as stack:
            if self.tls:
                request = stack.enter_context(self.tls.wrap_socket(request, server_side=True))
            KeepAliveHandler(request, client_address, self)

    def wait_held(self, count: int) -> None:
        for _ in range(count):
            self.held.get(timeout=PATIENCE_SECONDS)


class Blocking:
    """Runs the calls of an AsyncClient to their end."""

    def __init__(self, client: concordat.AsyncClient) -> None:
        self.client, self.loop = client, asyncio.new_event_loop()

    def __getattr__(self, name: str) -> Any:
        def call(*args: Any, **options: Any) -> Any:
            pending = getattr(self.client, name)(*args, **options)
            if inspect.isasyncgen(pending):
                return iter(lambda: self.loop.run_until_complete(anext(pending, None)), None)
            return self.loop.run_until_complete(pending)

        return call

    def close(self) -> None:
        self.aclose()
        self.loop.run_until_complete(self.loop.shutdown_asyncgens())
        self.loop.close()


@pytest.fixture
def ca(tmp_path: Path) -> Path:
    return write_identity(tmp_path / "ca.pem")


@pytest.fixture
def stranger(tmp_path: Path) -> Path:
    return write_identity(tmp_path / "stranger.pem")


@pytest.fixture
def cleanup() -> Iterator[ExitStack]:
    with ExitStack() as stack:
        yield stack


@pytest.fixture
def serve(ca: Path, cleanup: ExitStack) -> Callable[..., Node]:
    def start(*script: dict[str, Any], identity: Path = ca) -> Node:
        node = cleanup.enter_context(Node(identity, list(script)))
        threading.Thread(target=node.serve_forever, args=[0.005], daemon=True).start()
        cleanup.callback(node.shutdown)
        return node

    return start


@pytest.fixture
def start(cleanup: ExitStack) -> Callable[[Path | None], Server]:
    def start_server(identity: Path | None) -> Server:
        server = cleanup.enter_context(Server(identity))
        threading.Thread(target=server.serve_forever, args=[0.005], daemon=True).start()
        cleanup.callback(server.shutdown)
        cleanup.callback(server.release.set)
        return server

    return start_server


@pytest.fixture(params=["sync", "async"])
def connect(request: pytest.FixtureRequest, ca: Path, cleanup: ExitStack) -> Callable[..., Any]:
    def open_client(*nodes: Node, **options: Any) -> Any:
        urls = [node.url for node in nodes]
        if request.param == "sync":
            return cleanup.enter_context(concordat.connect(urls, ca, **options))
        client = Blocking(concordat.connect_async(urls, ca, **options))
        cleanup.callback(client.close)
        return client

    return open_client


@pytest.fixture(autouse=True)
def pauses(monkeypatch: pytest.MonkeyPatch) -> list[float]:
    """Record the pauses and skip them. Only they move the clock, by 7.5 seconds each."""
    delays: list[float] = []

    def skip(delay: float, _limit: float, retry_after: float = 0) -> float:
        if delay:
            delays.append(retry_after + delay)
        return 0

    clock = SimpleNamespace(monotonic=lambda: 7.5 * len(delays))
    for module in "_client", "_run":
        monkeypatch.setattr(f"concordat.{module}.jitter", skip)
    for module in "_attempt", "_session":
        monkeypatch.setattr(f"concordat.{module}.time", clock)
    return delays
