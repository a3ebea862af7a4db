"""A block that fails, for tests of what a rollback undoes."""

import contextlib

import pytest


@contextlib.contextmanager
def failing(block):
    """Enter `block`, and end it with an exception after the body has run. The exception goes no further."""
    with pytest.raises(LookupError), block as value:
        yield value
        raise LookupError
