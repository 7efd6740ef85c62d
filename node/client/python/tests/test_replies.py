"""What nodes say: whose reply a response is, and what the handler did."""

import json
from typing import Any

import concordat
import pytest
from concordat._proof import decode_base64url
from test_calls import IGNORES_KEYS, LOST, OK
from test_verify import VALID_PROOFS

TRANSACTION = {"x-ms-ccf-transaction-id": "2.7"}
REPLY = {"replies": True, "body": "own"}
FOREIGN = {"headers": {"x-concordat-reply-to": "another", **TRANSACTION}, "body": "foreign"}


def handled(status: int, wrote: str, code: str = "Closed") -> dict[str, Any]:
    headers = {"x-concordat-wrote": wrote}
    return {"replies": True, "status": status, "code": code, "headers": headers}


def not_stored(first_status: str) -> dict[str, Any]:
    headers = {"x-concordat-first-status": first_status, **TRANSACTION}
    return {"status": 409, "code": "ResponseNotStored", "headers": headers}


def test_a_foreign_response_is_never_a_result(serve: Any, connect: Any) -> None:
    node = serve(FOREIGN, REPLY, OK, REPLY, IGNORES_KEYS | {"replies": True}, FOREIGN)
    client = connect(node)
    assert client.submit("POST", "/app/pay").json() == "own"
    assert client.read("/app/pay").json() == "own"  # this node can reply, so it must
    with pytest.raises(concordat.OutcomeUnknownError) as raised:
        client.submit("POST", "/app/pay")
    assert raised.value.result and raised.value.result.status == 400
    assert len({request.headers["x-concordat-attempt"] for request in node.seen}) == 6


def test_a_refusal_before_reading_needs_no_reply(serve: Any, connect: Any) -> None:
    client = connect(serve(REPLY, {"status": 413}))
    client.read("/app/pay")
    with pytest.raises(concordat.RefusedError, match="413"):
        client.submit("POST", "/app/pay")


@pytest.mark.parametrize("status", [200, 502])
def test_an_address_that_has_replied_must_go_on(
    status: int, serve: Any, connect: Any, pauses: list[float]
) -> None:
    client = connect(serve(REPLY, *6 * [{"status": status}], OK, REPLY))
    client.read("/app/pay")
    assert client.read("/app/pay").json() == "own"
    assert len(pauses) == 7


@pytest.mark.parametrize(
    ("script", "error"),
    [
        ([handled(503, "no")], concordat.RefusedError),
        ([handled(404, "no", "FrontendNotOpen")], concordat.RefusedError),
        ([handled(409, "no", "OutcomeUnknown")], concordat.RefusedError),
        ([LOST, handled(403, "yes")], concordat.RefusedError),
        ([LOST, handled(403, "no")], concordat.OutcomeUnknownError),
        ([LOST, not_stored("403")], concordat.RefusedError),
        ([handled(503, "no") | {"replies": False}, {"status": 403}], concordat.OutcomeUnknownError),
    ],
)
def test_the_node_says_what_happened(script: Any, error: Any, serve: Any, connect: Any) -> None:
    node = serve(*script)
    with pytest.raises(error):
        connect(node).submit("POST", "/app/pay")
    assert len(node.seen) == len(script)


def test_a_lost_success_is_committed(serve: Any, connect: Any) -> None:
    result = connect(serve(not_stored("201"))).submit("POST", "/app/pay")
    assert (result.status, result.first_status, result.wrote) == (409, 201, None)


class Proven:
    """The refusal that a vector proves."""

    def __init__(self) -> None:
        case = next(c for c in VALID_PROOFS if c["name"] == "JSON: under the authority")
        verdict, parts = concordat.verify(case["data"], case["trusted"]), json.loads(case["data"])
        assert verdict.answer
        self.file, self.request = case["data"], verdict.answer.request
        self.receipt = decode_base64url(parts["receipt_bytes"])
        self.headers = {
            "x-concordat-proof": parts["claims"],
            "x-concordat-receipt": parts["receipt_bytes"],
            "x-ms-ccf-transaction-id": verdict.transaction_id,
        }
        self.step = {"status": 409, "bytes": verdict.answer.response, "replies": True}

    def response(self, **changes: str | None) -> dict[str, Any]:
        headers = self.headers | {k.replace("_", "-"): v for k, v in changes.items()}
        return self.step | {"headers": {k: v for k, v in headers.items() if v is not None}}


def refused(client: Any, body: bytes) -> concordat.Result:
    with pytest.raises(concordat.RefusedError) as raised:
        client.submit("POST", "/app/pay", body)
    return raised.value.result


def test_a_result_has_only_its_own_proof(serve: Any, connect: Any) -> None:
    proven = Proven()

    def submit(step: dict[str, Any], body: bytes = proven.request) -> Any:
        return refused(connect(serve(step)), body)

    assert submit(proven.response()).proof == proven.file
    assert submit(proven.response(x_concordat_proof=None)).proof == proven.receipt
    for result in (
        submit(proven.response(), b"another request"),
        submit(proven.response() | {"bytes": b"another response"}),
        submit(proven.response() | {"status": 403}),
        submit(proven.response(x_ms_ccf_transaction_id="9.9")),
        submit(proven.response(x_concordat_proof=None, x_concordat_wrote="no")),
        submit(proven.response(x_concordat_proof=None, x_concordat_receipt="e30")),
    ):
        assert not result.has_proof
        with pytest.raises(concordat.VerificationError):
            assert result.proof


def test_a_receipt_that_does_not_fit_the_headers_is_fetched(
    serve: Any, connect: Any, caplog: pytest.LogCaptureFixture
) -> None:
    proven = Proven()
    answer = proven.response(x_concordat_receipt=None, x_concordat_receipt_at="/elsewhere")
    lagging = {"status": 404, "code": "TransactionPendingOrUnknown", "replies": True}
    recovering = {"status": 404, "code": "TransactionInvalid", "replies": True}
    found = {"bytes": proven.receipt, "replies": True}
    node = serve(answer, lagging, recovering, found, answer, LOST)
    client = connect(node)
    assert refused(client, proven.request).proof == proven.file
    assert node.seen[0].headers["x-concordat-header-limit"] == "4096"
    assert node.seen[2].path.startswith("/node/receipt?transaction_id=2.")
    assert not refused(client, proven.request).has_proof
    assert "has no proof" in caplog.text
