"""Stands in for the package with which Azure runs its live tests, and which it does not publish.

It gives the tests the service at LEDGER_URL, whose certificate is in the file LEDGER_CERT, and the
token LEDGER_TOKEN of an administrator. That service is their identity service too.
"""

import asyncio
import inspect
import os
import time
from collections.abc import Callable
from functools import partialmethod
from typing import Any

import pytest
from azure.confidentialledger.certificate import (
    ConfidentialLedgerCertificateClient,
    aio,
)
from azure.core.credentials import AccessToken

URL = os.environ["LEDGER_URL"]

for client in (ConfidentialLedgerCertificateClient, aio.ConfidentialLedgerCertificateClient):
    client.__init__ = partialmethod(
        client.__init__, certificate_endpoint=URL, connection_verify=os.environ["LEDGER_CERT"]
    )


def without_long_pauses(sleep: Callable[..., Any]) -> Callable[..., Any]:
    """The tests pause for 3 seconds after each change of a user. Here the answer has waited."""
    return lambda seconds, *rest: sleep(0 if seconds == 3 else seconds, *rest)


time.sleep = without_long_pauses(time.sleep)
asyncio.sleep = without_long_pauses(asyncio.sleep)


def ignore(*_: object, **__: object) -> None:
    """Replaces what configures the proxy that records requests."""


PemCertificate = create_combined_bundle = set_function_recording_options = ignore
test_proxy = pytest.fixture(scope="session", name="test_proxy")(lambda: None)


def is_live() -> bool:
    return True


is_live_and_not_recording = is_live


def recorded_by_proxy(test: Callable[..., Any]) -> Callable[..., Any]:
    return test


def PowerShellPreparer(*_: object, **__: object) -> Callable[..., Any]:
    def prepare(test: Callable[..., Any]) -> Callable[[object], None]:
        def run(self: object) -> None:
            # Clients take the ledger's name from the first label of its host.
            result = test(self, confidentialledger_endpoint=URL, confidentialledger_id="127")
            if inspect.iscoroutine(result):
                asyncio.run(result)

        return run

    return prepare


def access_token() -> Any:
    return AccessToken(os.environ["LEDGER_TOKEN"], int(time.time()) + 3600)


class Credential:
    def get_token(self, *_: object, **__: object) -> Any:
        return access_token()


class AsyncCredential:
    async def get_token(self, *_: object, **__: object) -> Any:
        return access_token()


class AzureRecordedTestCase:
    def get_credential(self, _: type, is_async: bool = False) -> object:
        return AsyncCredential() if is_async else Credential()

    def create_client_from_credential(self, client: type, **options: object) -> Any:
        return client(**options)
