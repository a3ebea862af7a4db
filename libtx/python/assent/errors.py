"""The exceptions. Run a transaction again only if its error is `retryable`."""


class Error(Exception):
    """The base of all exceptions of this package.

    `code` is libtx's number for the error, and `text` names the cause. `transaction_id` is None if the error
    belongs to no transaction, or if the coordinators have no record to look up.

    `resource` is the one to blame, and `sqlstate` and `number` (MariaDB, MySQL) are the database's own codes.
    Each is None if there is none. `retryable` says that nothing is committed, and that another run can succeed.
    If `Client.join()` has failed, `vote` is the refusal to send to the caller.

    >>> try:
    ...     with client.transaction() as t:
    ...         t.enlist("bank_a", conn_a)
    ...         conn_a.close()
    ... except assent.RolledBack as error:
    ...     error.code, error.transaction_id == t.id
    (-11, True)
    """

    code: int
    resource: str | None = None
    sqlstate: str | None = None
    number: int | None = None
    retryable = False
    vote = ""

    def __init__(self, text: str, transaction_id: str | None = None) -> None:
        super().__init__(text)
        self.text = text
        self.transaction_id = transaction_id or None

    def __str__(self) -> str:
        if self.transaction_id is None or self.transaction_id in self.text:
            return self.text
        return f"{self.text} (transaction {self.transaction_id})"


class RolledBack(Error):
    """The transaction is rolled back everywhere."""
    code = -11


class Deadlock(RolledBack):
    """The transaction was the victim of a deadlock across databases. Leave its block, and run it again."""
    code = -21
    retryable = True


class InDoubt(Error):
    """All branches will commit, or none, but the outcome is not known yet. Ask `Client.outcome()`."""
    code = -12


class Heuristic(Error):
    """Somebody finished a branch against the decision. A person must repair the data."""
    code = -13


class Hazard(Error):
    """A branch may have been finished against the decision. A person must check the data."""
    code = -14


class CommittedWithError(Error):
    """The transaction is committed, so do not run it again. `__cause__` is what failed afterwards."""
    code = 0


class UsageError(Error):
    """An argument is wrong, or the call is not allowed in this state."""
    code = -1


class Busy(Error):
    """A coordinator or agent has reached a limit. Try again later."""
    code = -6
    retryable = True


class Timeout(Error):
    """No answer arrived in time, and nothing is committed. A commit never raises this."""
    code = -7
    retryable = True


class Unreachable(Error):
    """No coordinator or agent can be reached."""
    code = -8
    retryable = True


class NotFound(Error):
    """No agent serves the resource, or the coordinators never issued the id."""
    code = -15


class StatementError(Error):
    """The resource refused a statement of its agent or of libtx. The text has the server's error."""
    code = -16


class TooBig(Error):
    """A statement or its result is too large for an agent."""
    code = -17


class Refused(Error):
    """The request breaks a rule that the text names. A retry does not help."""
    code = -18


class LibraryError(Refused):
    """libtx cannot be loaded or is too old, or this version of a driver or framework does not work."""


class Denied(Error):
    """The program's key is unknown, or does not permit the request."""
    code = -20


class Locked(Error):
    """Somebody else holds the lock."""
    code = -22
    retryable = True


class LockLost(Error):
    """The client's session has expired, or an operator has broken the lock."""
    code = -23


_OTHER_TEMPORARY_CODES = -9, -10  # TX_ENOTLEADER and TX_ESESSION, which have no class
_CLASSES = {kind.code: kind for kind in Error.__subclasses__() + [Deadlock]}


def from_code(code: int, text: str, transaction_id: str | None = None) -> Error:
    """Return the exception for one of libtx's codes. A code without a class gives a plain `Error`."""
    error = _CLASSES.get(code, Error)(text, transaction_id)
    error.code = code
    if code in _OTHER_TEMPORARY_CODES:
        error.retryable = True
    return error
