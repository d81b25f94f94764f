"""Transaction checks and errors that `swath.Connection` and `swath.dbapi` share."""

from __future__ import annotations

from ._errors import NotSupportedError
from ._swath import Statement


def refuse(statement: Statement, sharers: str) -> None:
    """Refuses a transaction on a shared session, where it would include the statements of the others."""
    if statement.transaction_step():
        hint = "use a connection of its own: swath.connect() or swath.connect(directory)"
        raise NotSupportedError(f"transactions are not supported here: {sharers} share one session", [hint])


def already_committed() -> NotSupportedError:
    hint = "call begin() or run BEGIN before the writes"
    return NotSupportedError("cannot roll back: each statement is committed when it ends", [hint])
