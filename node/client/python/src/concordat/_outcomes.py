"""The errors of calls. None of them holds a credential."""

from ._errors import ConcordatError
from ._result import Result


class CallError(ConcordatError):
    """A call did not end as committed. `result` is the last response, if one came."""

    def __init__(self, message: str, result: Result | None = None, key: str | None = None) -> None:
        super().__init__(message)
        self.result = result
        self.key = key


class RefusedError(CallError):
    """The service said no."""

    result: Result

    @property
    def code(self) -> str | None:
        """The code of the service's error."""
        return self.result.code

    @property
    def proof(self) -> bytes:
        """The proof of the refusal, as in `Result.proof`."""
        return self.result.proof


class NotRunError(CallError):
    """No node ran the request, and none will. Submit it again, with your key if you gave one."""


class OutcomeUnknownError(CallError):
    """The request may have written. Submit it again only with `key`, and not if that is ""."""
