"""Client certificates that change on disk."""

import json
import ssl
import threading
from collections.abc import Callable, Iterator
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import concordat
import pytest
from conftest import write_identity


class Handler(BaseHTTPRequestHandler):
    server: Node
    protocol_version = "HTTP/1.1"

    def do_OPTIONS(self) -> None:
        self.send_response_only(204)
        self.end_headers()

    def do_POST(self) -> None:
        assert self.rfile.read(int(self.headers["content-length"])) == self.server.body
        name = self.connection.getpeercert()["subject"][0][0][1]
        self.server.callers.append(name)
        if not (status := self.server.respond(name)):
            self.close_connection = True
            return
        error = {"code": "C", "message": "refused", "details": [{"message": f"of {name}"}]}
        body = json.dumps({"error": error}).encode()
        self.send_response_only(status)
        if status == 401:
            self.send_header("x-concordat-executed", "no")
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


class Node(ThreadingHTTPServer):
    """Notes the name of each caller. `respond` gives a status, or 0 to hang up."""

    respond: Callable[[str], int]
    body = b"body"

    def __init__(self, ca: Path, folder: Path) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.callers: list[str] = []
        self.file = folder / "user.pem"
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.tls.load_cert_chain(ca)
        self.tls.verify_mode = ssl.CERT_REQUIRED
        for name in "first", "second", "third":
            self.tls.load_verify_locations(write_identity(folder / name))
        self.renew("first")
        user = concordat.Certificate(self.file, self.file)
        self.client = concordat.connect(f"https://127.0.0.1:{self.server_address[1]}", ca, user)

    def finish_request(self, request: Any, client_address: Any) -> None:
        with suppress(OSError), self.tls.wrap_socket(request, server_side=True) as connection:
            Handler(connection, client_address, self)

    def renew(self, name: str) -> None:
        self.file.with_name("next").write_bytes(self.file.with_name(name).read_bytes())
        self.file.with_name("next").replace(self.file)

    def submit(self, admitted: str, meanwhile: str | None = None, *, hang_up: bool = False) -> str:
        """Make a call, and return the certificates of its attempts."""

        def respond(name: str) -> int:
            if meanwhile and len(self.callers) == 1:
                self.renew(meanwhile)
            if hang_up and len(self.callers) == 1:
                return 0
            return 200 if name == admitted else 401

        self.callers, self.respond = [], respond
        self.client.submit("POST", "/app/a", self.body)
        return " ".join(self.callers)


@pytest.fixture
def node(ca: Path, tmp_path: Path) -> Iterator[Node]:
    with Node(ca, tmp_path) as server, server.client:
        threading.Thread(target=server.serve_forever, args=[0.005], daemon=True).start()
        yield server
        server.shutdown()


def test_a_client_follows_its_files(node: Node) -> None:
    node.file.write_bytes(b"")
    assert node.submit("first") == "first"
    node.renew("second")
    assert node.submit("first") == "second first"
    with pytest.raises(concordat.RefusedError, match="of second"):
        node.submit("")
    assert node.submit("second") == "second"
    with pytest.raises(concordat.RefusedError):
        node.submit("first")
    assert node.submit("third", meanwhile="third") == "second third"


def test_the_answer_to_a_question_admits_no_certificate(node: Node) -> None:
    node.body = bytes(8193)
    node.renew("second")
    assert node.submit("first") == "second first"


def test_a_write_in_doubt_keeps_its_certificate(node: Node) -> None:
    with pytest.raises(concordat.OutcomeUnknownError):
        node.submit("second", meanwhile="second", hang_up=True)
    assert node.callers == ["first", "first"]


def test_no_certificate_of_a_file_is_skipped(ca: Path, tmp_path: Path) -> None:
    whole, file = ca.read_bytes(), tmp_path / "joined.pem"
    for damaged in whole[1:], b"  " + whole.replace(b"\n", b"\n  "):
        file.write_bytes(whole + damaged)
        with pytest.raises(ValueError, match="damaged"):
            concordat.connect("https://127.0.0.1:1", ca, concordat.Certificate(file, file))
    with pytest.raises(ValueError, match="damaged"):
        concordat.connect("https://127.0.0.1:1", whole + whole[1:])
