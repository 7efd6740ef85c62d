"""Moves money from the workers of gunicorn, which inherit a client: gateway.py CONFIG.

As a program it starts gunicorn and sends it requests. As a module it is the preloaded application.
"""

import json
import socket
import subprocess
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

import concordat

WORKERS = 3


def load(config_path: str) -> Callable[..., list[bytes]]:
    config = json.loads(Path(config_path).read_text())
    user = concordat.Certificate(config["cert"], config["key"])
    bank = concordat.connect(config["urls"], config["ca"], user, timeout=300)
    bank.read("/app/moved/shop")  # the workers are forked with this connection open

    def application(request: dict[str, Any], start_response: Any) -> list[bytes]:
        amount, reference = map(int, request["PATH_INFO"].split("/")[1:])
        body = {"payer": config["name"], "amount": amount, "reference": reference}
        try:
            result = bank.submit("POST", config["target"], body)
        except concordat.RefusedError as refusal:
            result = refusal.result
        except concordat.OutcomeUnknownError:
            start_response("504 Unknown", [])
            return []
        concordat.verify(result.proof, config["ca"], transaction_id=result.transaction_id)
        start_response(f"{result.status} Done", [("content-length", str(len(result.proof)))])
        return [result.proof]

    return application


def drive(config: dict[str, Any], port: int) -> None:
    out = Path(config["out"])

    def transfer(amount: int, reference: int) -> int:
        connection = HTTPConnection("127.0.0.1", port)
        connection.request("POST", f"/{amount}/{reference}")
        response = connection.getresponse()
        if response.status in (200, 409):
            proof = response.read()
            answer = concordat.verify(proof, config["ca"]).answer
            assert answer and json.loads(answer.request)["reference"] == reference
            name = json.loads(answer.response).get("moved", "refusal")
            with (out / f"{name}.proof").open("xb") as file:  # no two transfers have one number
                file.write(proof)
        connection.close()
        return response.status

    count = 0
    with ThreadPoolExecutor(WORKERS) as callers:
        while not (out / "stop").exists():
            statuses = callers.map(transfer, WORKERS * [1], range(count, count + WORKERS))
            assert list(statuses) == WORKERS * [200]
            count += WORKERS
            time.sleep(0.15)
    assert (out / f"{count}.proof").exists()
    while (status := transfer(1001, count)) == 504:  # after an election, a refusal ends no doubt
        pass
    assert status == 409


def main(config_path: str) -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port, descriptor = listener.getsockname()[1], listener.fileno()
        options = f"--preload --workers {WORKERS} --timeout 0 --no-control-socket"
        command = f"-I -m gunicorn {options} --bind fd://{descriptor}".split()
        server = subprocess.Popen(
            [sys.executable, *command, f"gateway:load({config_path!r})"], pass_fds=[descriptor]
        )
    try:
        drive(json.loads(Path(config_path).read_text()), port)
    finally:
        server.terminate()
        server.wait()


if __name__ == "__main__":
    main(sys.argv[1])
