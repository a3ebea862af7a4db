"""Refuses `after_commit` listeners in a joined transaction, whose commit happens later and elsewhere."""

from sqlalchemy import event
from sqlalchemy.orm import Session

from ..request import refuse_hook


def _refuse_listeners(session: Session) -> None:
    if any(not str(getattr(listener, "__module__", "")).startswith(f"{__package__}.")
           for listener in session.dispatch.after_commit):
        refuse_hook("the session's listener for after_commit")


# The second one precedes the program's listeners, and catches those that the commit's own flush has added.
event.listen(Session, "before_commit", _refuse_listeners, insert=True)
event.listen(Session, "after_commit", _refuse_listeners, insert=True)
