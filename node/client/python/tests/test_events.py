"""Proofs of events, and the time of an answer."""

import base64
import json
from pathlib import Path
from typing import Any

import pytest
from concordat import ProvenEvent, VerificationError, verify
from concordat._proof import decode_base64url, fits_response
from concordat._result import _without_signature

FILE = Path(__file__).parents[4] / "tests/vectors/testdata/events.json"
VECTORS = json.loads(FILE.read_bytes())
TRUSTED, APP = VECTORS["certificates"]["service"].encode(), VECTORS["app_digest"]
EVENT, ANSWER = (case["file"].encode() for case in VECTORS["proofs"][:2])
TIME = 1_800_000_000_250


@pytest.mark.parametrize("case", VECTORS["proofs"], ids=lambda case: case["name"])
def test_shared_verdicts(case: Any) -> None:
    claims = base64.b64decode(case["claims"]) if "claims" in case else None
    if case["valid"]:
        assert verify(case["file"].encode(), TRUSTED, app=APP).transaction_id == "2.7"
    else:
        with pytest.raises(VerificationError):
            verify(case["file"].encode(), TRUSTED, claims=claims)


def test_an_event_is_no_answer() -> None:
    verdict, app = verify(EVENT, TRUSTED), {"kind": "voted", "digest": APP}
    assert verdict.answer is None
    assert verdict.event == ProvenEvent(app, "org:north", "2.5", 1, TIME, {"paid": "5 €"})
    with pytest.raises(VerificationError):
        verify(EVENT, TRUSTED, app="0" * 64)


def test_an_answer_has_its_time() -> None:
    verdict = verify(ANSWER, TRUSTED)
    assert verdict.answer
    assert (verdict.answer.time, verdict.event) == (TIME, None)


def test_the_proof_of_an_event_has_no_request() -> None:
    assert _without_signature(b"signed", decode_base64url(json.loads(EVENT)["claims"])) == b""
    assert fits_response(EVENT, "2.7", 200)
