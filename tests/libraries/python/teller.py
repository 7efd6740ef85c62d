"""Moves money until it is told to stop: teller.py sync|async POLICY CONFIG."""

import asyncio
import json
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import concordat

mode, policy, config_path = sys.argv[1:]
config = json.loads(Path(config_path).read_text())
name, out = config["name"], Path(config["out"])
credentials: dict[str, concordat.Credential] = {
    "user_cert": concordat.Certificate(config["cert"], config["key"]),
    "user_cose_sign1": concordat.Signer(config["cert"], config["key"]),
    "jwt": concordat.Token(config["token"]),
}
service = (config["urls"], config["ca"], credentials[policy])


def transfer(amount: int) -> tuple[str, str, object]:
    return "POST", "/app/transfer", {"payer": name, "amount": amount}


def save(file: object, result: concordat.Result, moved: int | None) -> None:
    verdict = concordat.verify(result.proof, config["ca"], transaction_id=result.transaction_id)
    assert verdict.answer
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
        moved = 0
        while not (out / "stop").exists():
            moved += 1
            save(moved, bank.submit(*transfer(1)), moved)
            assert next(events)["moved"] == moved
            time.sleep(0.05)
        assert bank.read(f"/app/moved/{name}").json() == {"moved": moved}
        save("read", bank.read(f"/app/moved/{name}", proof=True), moved)
        while not (out / "refusal.proof").exists():
            with expect_refusal():
                bank.submit(*transfer(1001))


async def run_async() -> None:
    async with concordat.connect_async(*service, timeout=300) as bank:
        events = (e.value async for e in bank.events("/app/events") if e.value["payer"] == name)
        moved = 0
        while not (out / "stop").exists():
            moved += 1
            save(moved, await bank.submit(*transfer(1)), moved)
            assert (await anext(events))["moved"] == moved
            await asyncio.sleep(0.05)
        save("read", await bank.read(f"/app/moved/{name}", proof=True), moved)
        while not (out / "refusal.proof").exists():
            with expect_refusal():
                await bank.submit(*transfer(1001))


if mode == "async":
    asyncio.run(run_async())
else:
    run()
