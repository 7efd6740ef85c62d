"""Submit to a Concordat ledger, retry safely, and verify its proofs."""

from ._call import new_key
from ._client import AsyncClient, Client, connect, connect_async
from ._credentials import Certificate, Credential, Signer, Token
from ._errors import ConcordatError, VerificationError
from ._outcomes import CallError, NotRunError, OutcomeUnknownError, RefusedError
from ._proof import Answer, ProvenEvent, Verdict, verify
from ._result import Event, Page, Result

__all__ = [
    "Answer",
    "AsyncClient",
    "CallError",
    "Certificate",
    "Client",
    "ConcordatError",
    "Credential",
    "Event",
    "NotRunError",
    "OutcomeUnknownError",
    "Page",
    "ProvenEvent",
    "RefusedError",
    "Result",
    "Signer",
    "Token",
    "Verdict",
    "VerificationError",
    "connect",
    "connect_async",
    "new_key",
    "verify",
]
