"""What a client does so that a body is uploaded once."""

from typing import Any

import concordat
import pytest

LARGE = bytes(8193)
OK, LOST, DOWN = {"status": 200}, {"fail": "lost"}, {"fail": "connect"}
NOT_RUN, IGNORED = {"x-concordat-executed": "no"}, {"x-concordat-idempotency": "ignored"}
IGNORES_KEYS = {"status": 204, "headers": IGNORED}


def refusal(code: str) -> dict[str, Any]:
    return {"status": 400, "code": code, "headers": NOT_RUN}


def redirect(location: str) -> dict[str, Any]:
    return {"status": 307, "headers": {**NOT_RUN, "location": location}}


def seen(node: Any) -> list[str]:
    """Name each request that a node got."""

    def name(request: Any) -> str:
        if request.command == "OPTIONS":
            return "question"
        return "keyed" if "idempotency-key" in request.headers else "keyless"

    return [name(request) for request in node.seen if request]


def test_only_a_write_that_asks_for_a_proof_accepts_a_receipt(serve: Any, connect: Any) -> None:
    node = serve(refusal("NotProvable"), OK)
    client = connect(node)
    client.submit("POST", "/app/x")
    client.read("/app/x", proof=True)
    assert [r.headers["x-concordat-fallback"] for r in node.seen] == ["receipt", None, None]


def test_a_question_has_nothing_of_the_write_but_its_target(serve: Any, connect: Any) -> None:
    node = serve(OK, IGNORES_KEYS, OK)
    client = connect(node, credential=concordat.Token("s3cret"))
    client.submit("PUT", "/app/x", LARGE[1:])
    client.submit("put", "/app/x?a=1", LARGE, headers={"x-mine": "1"})
    assert seen(node) == ["keyed", "question", "keyless"]
    _, question, write = node.seen
    assert (question.path, question.headers["x-concordat-method"]) == ("/app/x?a=1", "PUT")
    own = [f"x-concordat-{name}" for name in ("attempt", "method", "padding")]
    assert sorted(question.headers) == ["Host", *own]
    assert question.headers["x-concordat-attempt"] != write.headers["x-concordat-attempt"]
    assert (write.headers["x-concordat-wait"], write.body) == ("committed+proof", LARGE)


def test_the_programs_key_is_kept_and_refused_once(serve: Any, connect: Any) -> None:
    node = serve(IGNORES_KEYS, refusal("NotIdempotent"))
    with pytest.raises(concordat.NotRunError, match="NotIdempotent"):
        connect(node).submit("POST", "/app/x", LARGE, key="k")
    assert seen(node) == ["question", "keyed"]


OTHER_ANSWERS = {
    "an endpoint with keys": {"status": 204},
    "a node of CCF": {"status": 405},
    "another status": {"status": 200, "headers": IGNORED},
    "a busy node": {"status": 503, "headers": {**NOT_RUN, "retry-after": "60"}},
    "a foreign answer": {"status": 204, "headers": {**IGNORED, "x-concordat-reply-to": "another"}},
    "a handler's redirect": {"status": 307, "headers": {"location": "/app/y"}},
    "a redirect to http": redirect("http://127.0.0.1/app/y"),
    "a lost answer": LOST,
}


@pytest.mark.parametrize("name", OTHER_ANSWERS)
def test_other_answers_change_nothing(
    name: str, serve: Any, connect: Any, pauses: list[float]
) -> None:
    node = serve(OTHER_ANSWERS[name], {"status": 503, "headers": NOT_RUN}, refusal("No"))
    with pytest.raises(concordat.RefusedError, match="No"):  # in doubt it would be unknown
        connect(node).submit("POST", "/app/x", LARGE)
    assert seen(node) == ["question", "keyed", "keyed"]
    assert ({request.path for request in node.seen}, pauses) == ({"/app/x"}, [0.02])


def test_the_body_goes_where_the_last_question_went(serve: Any, connect: Any) -> None:
    primary, loop = serve(IGNORES_KEYS, OK), serve(redirect("/x"))
    backup = serve(redirect(primary.url + "/app/y"))
    connect(serve(DOWN), loop, backup).submit("POST", "/app/x", LARGE)
    assert seen(loop) == 21 * ["question"]
    assert (seen(backup), seen(primary)) == (["question"], ["question", "keyless"])
    assert primary.seen[1].path == "/app/y"


def test_a_call_that_ends_with_its_question_did_not_run(
    serve: Any, connect: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    slow, healthy = serve(redirect("/app/y"), LOST), serve(OK)
    monkeypatch.setattr("concordat._attempt.time.monotonic", lambda: 40 * len(slow.seen))
    monkeypatch.setattr("concordat._attempt._SILENCE_TIMEOUT_SECONDS", 60)
    client = connect(slow, healthy)
    with pytest.raises(concordat.NotRunError, match="before the first attempt") as raised:
        client.submit("POST", "/app/x", LARGE)
    assert raised.value.result is None
    client.submit("POST", "/app/x", LARGE)
    assert (seen(slow), seen(healthy)) == (2 * ["question"], ["question", "keyed"])
