"""Both clients against mock nodes."""

import asyncio
import copy
import json
import pickle
import re
import time
import traceback
import uuid
from pathlib import Path
from typing import Any

import cbor2
import concordat
import pytest
from concordat._attempt import Attempt
from concordat._run import jitter

VECTORS = Path(__file__).parents[4] / "tests/vectors/testdata"
CASES = [
    case
    for name in ("retries.json", "replies.json")
    for case in json.loads((VECTORS / name).read_text())["cases"]
]
OUTCOMES = {
    concordat.RefusedError: "refused",
    concordat.NotRunError: "did not run",
    concordat.OutcomeUnknownError: "unknown",
}
OK, LOST, DOWN = {"status": 200}, {"fail": "lost"}, {"fail": "connect"}
NOT_RUN = {"x-concordat-executed": "no"}
IGNORES_KEYS = {"status": 400, "code": "NotIdempotent", "headers": NOT_RUN}
ONE_EVENT = {"body": {"cursor": "B", "events": [{"cursor": "B", "time": 1, "value": "won"}]}}
SECRET = "s3cret"


def redirect(location: str) -> dict[str, Any]:
    return {"status": 307, "headers": {**NOT_RUN, "location": location}}


@pytest.mark.parametrize("case", CASES, ids=lambda case: case["name"])
def test_shared_retry_rules(case: Any, serve: Any, connect: Any) -> None:
    node = serve(*copy.deepcopy(case["attempts"]))
    for headers in (step.get("headers", {}) for step in node.script):
        if "location" in headers:
            headers["location"] = re.sub("//[^/]+", node.url[6:], headers["location"], count=1)
    try:
        if case.get("read"):
            connect(node).read("/app/pay")
        else:
            connect(node).submit("POST", "/app/pay", {"amount": 1}, key=case.get("key"))
        outcome = "committed"
    except concordat.CallError as error:
        outcome = OUTCOMES[type(error)]
    assert outcome == case["outcome"]
    further = len(node.seen) - len(node.script)
    assert further > 0 if case.get("forever") else further == 0
    keys = {case.get("key")}
    for step, request in zip(node.script, node.seen, strict=False):
        if request:
            wait = step.get("wait", "")
            assert request.headers.get("x-concordat-wait", "") == wait
            assert ("idempotency-key" in request.headers) == wait.endswith(";idempotent")
            keys.add(request.headers["idempotency-key"])
    assert len(keys - {None}) <= 1


def test_retries_move_on_and_back_off(serve: Any, connect: Any, pauses: list[float]) -> None:
    first, second = serve(DOWN), serve(DOWN, DOWN, DOWN, OK)
    client = connect(first, second)
    client.submit("POST", "/app/pay")
    client.submit("POST", "/app/pay")
    assert pauses == [0.02, 0.04, 0.08, 0.16, 0.32, 0.5, 0.5]
    assert (len(first.seen), len(second.seen)) == (4, 5)
    one, other = (uuid.UUID(request.headers["idempotency-key"]) for request in second.seen[3:])
    assert one != other
    assert one.version == 7
    assert (one.int >> 80) / 1000 == pytest.approx(time.time(), abs=600)


def test_a_cut_response_without_a_key_is_unknown(serve: Any, connect: Any) -> None:
    node = serve(IGNORES_KEYS, {"missing_bytes": 1})
    client = connect(node, serve(OK))
    with pytest.raises(concordat.OutcomeUnknownError) as raised:
        client.submit("POST", "/app/pay")
    with pytest.raises(ValueError, match="key"):
        client.submit("POST", "/app/pay", key=raised.value.key)
    client.submit("POST", "/app/pay")
    assert len(node.seen) == 2


def test_a_silent_node_does_not_hold_a_call(serve: Any, connect: Any) -> None:
    with pytest.raises(concordat.NotRunError, match="Timeout"):
        connect(serve({"fail": "silent"}), timeout=0.2).read("/app/notes")


def test_retry_after_is_honoured(serve: Any, connect: Any, pauses: list[float]) -> None:
    def busy(seconds: str) -> dict[str, Any]:
        return {"status": 503, "headers": {**NOT_RUN, "retry-after": seconds}}

    connect(serve(busy("4"), DOWN, busy("soon"), busy("9999"), OK)).submit("POST", "/app/pay")
    assert pauses == pytest.approx([4.02, 0.04, 0.08, 60.16])
    assert 4 < jitter(0.02, 60, 4) < 4.03
    assert jitter(0.02, 1, 4) == 1
    with pytest.raises(concordat.NotRunError):
        connect(serve(busy("4"))).submit("POST", "/app/pay")


@pytest.mark.parametrize(
    ("bytes_per_second", "timeout", "succeeds"),
    [(5_000, None, True), (5_000, 60, False), (100, None, False)],
)
def test_only_a_given_timeout_cuts_a_transfer_off(
    bytes_per_second: int,
    timeout: float | None,
    succeeds: bool,
    serve: Any,
    connect: Any,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    received, receive = [], Attempt.receive

    def count(attempt: Attempt, chunk: bytes) -> None:
        received.append(len(chunk))
        receive(attempt, chunk)

    monkeypatch.setattr(Attempt, "receive", count)
    monkeypatch.setattr(
        "concordat._attempt.time.monotonic", lambda: sum(received) / bytes_per_second
    )
    node, body = serve({"status": 204}, {"body": "x" * 1_000_000}), bytes(range(256)) * 1000
    client = connect(node, timeout=timeout)
    if succeeds:
        assert len(client.submit("POST", "/app/pay", body).json()) == 1_000_000
        assert [request.body for request in node.seen] == [b"", body]
    else:
        with pytest.raises(concordat.OutcomeUnknownError, match="too slow"):
            client.submit("POST", "/app/pay", body)


def test_responses_are_bounded(serve: Any, connect: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("concordat._attempt._MAX_BODY_BYTES", 4)
    assert connect(serve({"body": 1234})).read("/app/notes").json() == 1234
    with pytest.raises(concordat.NotRunError, match="too large"):
        connect(serve({"body": 12345})).read("/app/notes")


def test_a_stranger_gets_no_request(
    serve: Any, connect: Any, stranger: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SSL_CERT_FILE", str(stranger))
    other = serve(OK, identity=stranger)
    with pytest.raises(concordat.NotRunError, match="CERTIFICATE_VERIFY_FAILED"):
        connect(other, serve(redirect(other.url))).submit("POST", "/app/pay")
    assert set(other.seen) == {None}


def test_a_redirect_keeps_token_and_body(serve: Any, connect: Any) -> None:
    primary = serve(OK)
    backup = serve(redirect(primary.url + "/app/pay?to=a%2Fb"))
    connect(backup, credential=concordat.Token(SECRET)).submit("POST", "/app/pay?to=a%2Fb", [1])
    [request] = primary.seen
    assert (request.path, request.body) == ("/app/pay?to=a%2Fb", b"[1]")
    assert request.headers["authorization"] == "Bearer " + SECRET


def test_a_loop_of_redirects_is_left(serve: Any, connect: Any) -> None:
    node = serve(redirect("/app/pay"))
    connect(node, serve(OK)).submit("POST", "/app/pay")
    assert len(node.seen) == 21


def test_a_body_is_signed_once(serve: Any, connect: Any, ca: Path, stranger: Path) -> None:
    node = serve(LOST, OK)
    client = connect(node, credential=concordat.Signer(ca, ca))
    signed = client.submit("POST", "/app/pay", [1]).request_body
    client.submit("POST", "/app/pay", signed, headers={"Content-Type": "application/cose"})
    assert signed.startswith(b"\xd2\x84")
    assert [request.body for request in node.seen] == 3 * [signed]
    with pytest.raises(ValueError, match="does not belong"):
        concordat.Signer(ca, stranger)


def test_a_signature_covers_method_and_target(
    serve: Any, connect: Any, ca: Path, stranger: Path
) -> None:
    node = serve(OK, OK, ONE_EVENT)
    client = connect(node, credential=concordat.Signer(stranger.read_bytes() + ca.read_bytes(), ca))
    client.submit("put", "/app/a/../é b?to=a%2Fb&c=ü", [1])
    client.read("/app/balance?")
    next(client.events("/app/events", after="A"))
    for request in node.seen:
        header = cbor2.loads(cbor2.loads(request.body[1:])[0])
        signed = header["concordat.msg.method"], header["concordat.msg.target"]
        assert signed == (request.command, request.path)


def test_a_token_is_awaited(serve: Any, ca: Path) -> None:
    node = serve(OK)

    async def read() -> None:
        token = concordat.Token(lambda: asyncio.sleep(0, "fresh"))
        async with concordat.connect_async(node.url, ca, token) as client:
            await client.read("/app/notes")

    asyncio.run(read())
    assert node.seen[0].headers["authorization"] == "Bearer fresh"


@pytest.mark.parametrize("token", [SECRET, SECRET + "\nx: y", SECRET + "é", ""])
def test_errors_hold_no_token(token: str, serve: Any, connect: Any) -> None:
    credential = concordat.Token(token)
    with pytest.raises(concordat.OutcomeUnknownError if token == SECRET else ValueError) as raised:
        connect(serve({"status": 503}, LOST), credential=credential).submit("POST", "/app/pay")
    assert SECRET not in f"{traceback.format_exception(raised.value)}{credential}"
    assert SECRET.encode() not in pickle.dumps(raised.value)


def test_a_refusal_stays_text(serve: Any, connect: Any) -> None:
    node = serve({"status": 409, "code": "Poor", "message": "\x1b[2J"})
    with pytest.raises(concordat.RefusedError) as raised:
        connect(node).submit("POST", "/app/pay", b"q")
    assert raised.value.code == "Poor"
    assert str(raised.value).isprintable()


def test_reads_are_linearizable_by_default(serve: Any, connect: Any) -> None:
    node = serve(OK)
    client = connect(node)
    assert not client.read("/app/notes").has_proof
    client.read("/app/notes", linearizable=False)
    client.read("/app/notes", proof=True)
    asked = [(r.headers["x-concordat-read"], r.headers["x-concordat-wait"]) for r in node.seen]
    assert asked == [("linearizable", None), (None, None), (None, "committed+proof")]
    assert all(r.headers["x-concordat-readonly"] == "true" for r in node.seen)


def test_pages_resume_at_another_node(serve: Any, connect: Any) -> None:
    elsewhere = serve(OK)
    first = serve({"body": {"n": 1, "nextLink": elsewhere.url + "/app/list?from=2"}}, LOST)
    second = serve({"body": {"n": 2, "@nextLink": "?from=3"}}, {"body": {"n": 3}})
    assert [page.value["n"] for page in connect(first, second).pages("/app/list")] == [1, 2, 3]
    assert [request.path for request in second.seen] == ["/app/list?from=2", "/app/list?from=3"]
    assert not elsewhere.seen


def test_pages_follow_the_last_key(serve: Any, connect: Any) -> None:
    node = serve(*({"body": {"next": key}} for key in ("a&b é", 0, None)))
    assert len(list(connect(node).pages("/app/list?after=x&of=me"))) == 3
    afters = "x", "a%26b+%C3%A9", "0"
    assert [request.path for request in node.seen] == [f"/app/list?after={a}&of=me" for a in afters]


@pytest.mark.parametrize("key", ["x", True, {}])
def test_a_key_that_leads_nowhere_is_an_error(key: object, serve: Any, connect: Any) -> None:
    with pytest.raises(concordat.ConcordatError, match="next"):
        next(connect(serve({"body": {"next": key}})).pages("/app/list?after=x"))


@pytest.mark.parametrize("name", ["pages", "events"])
def test_iterators_report_what_they_retry(
    name: str, serve: Any, connect: Any, caplog: pytest.LogCaptureFixture
) -> None:
    too_slow = {"status": 500, "headers": {"x-concordat-error-id": "7"}}
    script = too_slow, {"status": 429}, {"status": 408}, LOST, too_slow, ONE_EVENT
    errors: list[concordat.CallError] = []
    next(getattr(connect(serve(*script)), name)("/app/list", on_error=errors.append))
    assert (len(errors), caplog.messages) == (5, [])
    next(getattr(connect(serve(*script)), name)(f"/app/list?after={SECRET}"))
    assert len(caplog.messages) == 4
    assert SECRET not in caplog.text

    def stop(error: concordat.CallError) -> None:
        raise error

    with pytest.raises(concordat.NotRunError, match="500"):
        next(getattr(connect(serve(*script)), name)("/app/list", on_error=stop))


def test_events_end_on_what_lasts(
    serve: Any, connect: Any, stranger: Path, pauses: list[float]
) -> None:
    with pytest.raises(concordat.NotRunError, match="CERTIFICATE_VERIFY_FAILED"):
        next(connect(serve(OK, identity=stranger), serve(DOWN)).events("/app/events"))
    assert len(pauses) * 7.5 == 5 * 60
    broken = {"status": 500, "headers": {"x-concordat-error-id": "7"}}
    with pytest.raises(concordat.NotRunError, match="500"):
        next(connect(serve(broken)).events("/app/events"))
    outage = serve(*32 * [broken], *8 * [{"status": 503}], *8 * [broken], ONE_EVENT)
    assert next(connect(outage).events("/app/events")).value == "won"


def test_events_outlast_an_outage(serve: Any, connect: Any) -> None:
    def page(cursor: str, *values: str) -> dict[str, Any]:
        events = [{"cursor": cursor, "time": 1, "value": value} for value in values]
        return {"body": {"cursor": cursor, "events": events}}

    gone = {"status": 410, "code": "EventCursorLost"}
    node = serve(page("B", "won"), *10 * [DOWN], page("C"), page("D", "paid"), gone)
    client = connect(node, credential=concordat.Token(concordat.new_key))
    events = client.events("/app/events", after="A")
    assert [next(events).value, next(events).value] == ["won", "paid"]
    with pytest.raises(concordat.RefusedError, match="EventCursorLost"):
        next(events)
    requests = [request for request in node.seen if request]
    assert [r.path for r in requests] == [f"/app/events?wait=20&after={c}" for c in "ABCD"]
    assert len({r.headers["authorization"] for r in requests}) == 4


def test_events_ask_for_one_new_token(serve: Any, connect: Any) -> None:
    expired = {"status": 401}
    node = serve(expired, ONE_EVENT, expired, ONE_EVENT, expired)
    events = connect(node, credential=concordat.Token(concordat.new_key)).events("/app/events")
    assert [next(events).value, next(events).value] == ["won", "won"]
    with pytest.raises(concordat.RefusedError):
        next(events)
    assert len({request.headers["authorization"] for request in node.seen}) == 6


def test_a_cursor_in_the_path_moves_on(serve: Any, connect: Any) -> None:
    node = serve(ONE_EVENT)
    events = connect(node).events("/app/events?after=A")
    next(events)
    next(events)
    assert [r.path for r in node.seen] == [f"/app/events?after={c}&wait=20" for c in "AB"]


def test_a_loading_list_is_read_slowly(serve: Any, connect: Any, pauses: list[float]) -> None:
    loading = {"body": {"nextLink": "?from=2"}}
    assert len(list(connect(serve(loading, loading, OK)).pages("/app/list"))) == 3
    assert pauses == [0.5]


@pytest.mark.parametrize("body", [[], None, {"nextLink": 7, "events": [7]}])
def test_other_responses_are_no_pages(body: object, serve: Any, connect: Any) -> None:
    client = connect(serve({"body": body}))
    for iterate in client.pages, client.events:
        with pytest.raises(concordat.ConcordatError, match="no page"):
            next(iterate("/app/list"))


def test_bad_arguments_send_nothing(serve: Any, connect: Any, ca: Path) -> None:
    node = serve(OK)
    client = connect(node)
    mistakes: list[dict[str, Any]] = [
        *({"method": method} for method in ("", "get", "HEAD", "PO ST")),
        *({"path": path} for path in ("", "/app/pay#1", "/app/\n")),
        *({"key": key} for key in ("", "a\nb", 256 * "k")),
        *({"headers": {name: "1"}} for name in ("Idempotency-Key", "x-concordat-attempt", "a b")),
        {"body": float("nan")},
        {"body": [{1: "one", "1": "other"}]},
    ]
    for mistake in mistakes:
        with pytest.raises(ValueError):
            client.submit(**{"method": "POST", "path": "/app/pay", **mistake})
    for url in "", node.url.replace("https", "http"), node.url + "/app", node.url + "00":
        with pytest.raises(ValueError, match="https://HOST:PORT"):
            concordat.connect(url, ca)
    with pytest.raises(ValueError, match="pass PEM as bytes"):
        concordat.Signer(ca, ca.read_text())
    assert not node.seen


def test_profiles(serve: Any, ca: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def write(path: Path, url: str) -> None:
        path.write_text(json.dumps({"urls": [url], "service_cert": str(ca)}))
        path.chmod(0o600)

    def ask(name: str | None = None) -> Any:
        with concordat.Client.from_profile(name) as client:
            return client.read("/app/name").json()

    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    monkeypatch.delenv("CONCORDAT_PROFILE", raising=False)
    store, local = tmp_path / "concordat/profiles", tmp_path / "concordat.profile.json"
    store.mkdir(parents=True)
    seed, moved = serve(DOWN).url, serve({"body": "stored"}).url
    write(store / "bank.json", seed)
    (store / "bank.nodes").write_text(json.dumps({"seeds": [seed], "nodes": [moved]}))
    for name in None, "", "other", "../profiles/bank":
        with pytest.raises(ValueError, match="no such profile"):
            ask(name)
    (store / "current").write_text("bank\n")
    assert ask() == "stored"
    seed = serve({"body": "stale"}).url
    write(store / "bank.json", seed)
    book = {"seeds": [seed], "nodes": [moved], "retired": [seed]}
    (store / "bank.nodes").write_text(json.dumps(book))
    assert ask() == "stored"
    local.touch(0o600)
    local.write_text('{"member_cert": "alice_cert.pem"}')  # as `init member` leaves it
    assert ask() == "stored"
    write(local, serve({"body": "local"}).url)
    assert (ask(), ask("bank")) == ("local", "stored")
    local.write_text("{")
    with pytest.raises(ValueError, match="not JSON"):
        ask()
    local.chmod(0o666)
    with pytest.raises(ValueError, match="only you can write"):
        ask()
    monkeypatch.setenv("CONCORDAT_PROFILE", "bank")
    assert ask() == "stored"


@pytest.mark.parametrize("start", ["", "\r\n ", "\ufeff"])
def test_a_pin_is_refused(start: str, serve: Any, ca: Path, tmp_path: Path) -> None:
    node, file = serve(OK), tmp_path / "pin.json"
    members = {"service_certificate": ca.read_text(), "code": [{"measurement": "00"}]}
    file.write_bytes((start + json.dumps(members)).encode())
    for pin in file, file.read_bytes():
        for connect in concordat.connect, concordat.connect_async:
            with pytest.raises(ValueError, match="cannot check its code"):
                connect(node.url, pin)
        with pytest.raises(ValueError, match="cannot check its code"):
            concordat.verify(b"{}", pin)
    assert not node.seen
