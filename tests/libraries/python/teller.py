"""Moves money until it is told to stop: teller.py sync|async CONFIG."""

import asyncio
import json
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import concordat

mode, config_path = sys.argv[1:]
config = json.loads(Path(config_path).read_text())
name, out = config["name"], Path(config["out"])
credentials: dict[str, concordat.Credential] = {
    "user_cert": concordat.Certificate(config["cert"], config["key"]),
    "user_cose_sign1": concordat.Signer(config["cert"], config["key"]),
    "jwt": concordat.Token(config["token"]),
}
service = (config["urls"], config["ca"], credentials[config["policy"]])
first_key = concordat.new_key()


def transfer(amount: int) -> tuple[str, str, object]:
    return "POST", config["target"], {"payer": name, "amount": amount}


def repeat(first: concordat.Result) -> dict[str, Any]:
    kind = "cose" if config["policy"] == "user_cose_sign1" else "json"
    headers = {"content-type": f"application/{kind}"}
    return {"body": first.request_body, "key": first_key, "headers": headers}


def save(file: object, result: concordat.Result, moved: int | None) -> None:
    verdict = concordat.verify(result.proof, config["ca"], transaction_id=result.transaction_id)
    assert verdict.answer
    assert (not verdict.answer.unsigned) == (config["policy"] == "user_cose_sign1")
    assert json.loads(verdict.answer.response).get("moved") == moved, (moved, result.body)
    (out / f"{file}.proof").write_bytes(result.proof)


@contextmanager
def expect_refusal() -> Iterator[None]:
    try:
        yield
    except concordat.RefusedError as refusal:
        save("refusal", refusal.result, None)
    except concordat.OutcomeUnknownError:
        pass  # after an election, a refusal ends no doubt
    else:
        sys.exit("the overdraft was paid")


def run() -> None:
    with concordat.connect(*service, timeout=300) as bank:
        events = (e.value for e in bank.events("/app/events") if e.value["payer"] == name)
        moved, first = 1, bank.submit(*transfer(1), key=first_key)
        save(moved, first, next(events)["moved"])
        while not (out / "stop").exists():
            moved += 1
            save(moved, bank.submit(*transfer(1)), moved)
            assert next(events)["moved"] == moved
            time.sleep(0.05)
        save("repeat", bank.submit("POST", config["target"], **repeat(first)), 1)
        assert bank.read(f"/app/moved/{name}").json() == {"moved": moved}
        save("read", bank.read(f"/app/moved/{name}", proof=True), moved)
        while not (out / "refusal.proof").exists():
            with expect_refusal():
                bank.submit(*transfer(1001))


async def run_async() -> None:
    async with concordat.connect_async(*service, timeout=300) as bank:
        events = (e.value async for e in bank.events("/app/events") if e.value["payer"] == name)
        moved, first = 1, await bank.submit(*transfer(1), key=first_key)
        save(moved, first, (await anext(events))["moved"])
        while not (out / "stop").exists():
            moved += 1
            save(moved, await bank.submit(*transfer(1)), moved)
            assert (await anext(events))["moved"] == moved
            await asyncio.sleep(0.05)
        save("repeat", await bank.submit("POST", config["target"], **repeat(first)), 1)
        save("read", await bank.read(f"/app/moved/{name}", proof=True), moved)
        while not (out / "refusal.proof").exists():
            with expect_refusal():
                await bank.submit(*transfer(1001))


if mode == "async":
    asyncio.run(run_async())
else:
    run()
