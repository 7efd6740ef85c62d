"""Writes from four workers, and prints each answer until a call fails.

Its arguments are: sync|async URL CA CERT KEY.
"""

import asyncio
import os
import sys
import threading

import concordat

mode, url, ca, cert, key = sys.argv[1:]
service = (url, ca, concordat.Certificate(cert, key))


def work(bank: concordat.Client) -> None:
    try:
        while True:
            os.write(1, bank.submit("POST", "/app/call").body + b"\n")
    except Exception as error:  # noqa: BLE001 - any failure of a thread must end the caller
        os.write(2, f"{error}\n".encode())
        os._exit(1)


async def run_async() -> None:
    async def work_async() -> None:
        while True:
            os.write(1, (await bank.submit("POST", "/app/call")).body + b"\n")

    async with concordat.connect_async(*service) as bank:
        await asyncio.gather(*(work_async() for _ in range(4)))


if mode == "async":
    asyncio.run(run_async())
else:
    client = concordat.connect(*service)
    for _ in range(4):
        threading.Thread(target=work, args=[client]).start()
