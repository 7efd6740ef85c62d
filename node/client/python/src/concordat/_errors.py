"""The errors that need no response. None of them holds a credential."""


class ConcordatError(Exception):
    """The base of all errors of this package."""


class VerificationError(ConcordatError):
    """A receipt or proof is malformed, forged, or about something else."""


def require(condition: object, cause: str) -> None:
    """Refuse a receipt or proof unless the condition holds."""
    if not condition:
        raise VerificationError(cause)
