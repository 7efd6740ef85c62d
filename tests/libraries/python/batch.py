"""Writes entries, some at a time: batch.py URL KEYS CALLS AT_ONCE."""

import asyncio
import sys

import concordat

url, keys = sys.argv[1:3]
calls, at_once = map(int, sys.argv[3:])
user = concordat.Certificate(f"{keys}/user0_cert.pem", f"{keys}/user0_privk.pem")


async def work(bank: concordat.AsyncClient, first: int) -> None:
    for i in range(first, calls, at_once):
        await bank.submit("PUT", f"/app/entries/{i}", i)


async def run() -> None:
    async with concordat.connect_async(url, f"{keys}/ca_cert.pem", user) as bank:
        await asyncio.gather(*(work(bank, first) for first in range(at_once)))


asyncio.run(run())
