"""Jobs in Redis, which is the resource "jobs". `r` is the client that conftest.py's fixture gives."""


def enlisted(t, r):
    """Return a pipeline whose commands run if the transaction `t` commits."""
    t.enlist("jobs", pipe := r.pipeline())
    return pipe


def mails(r):
    """Return the entries of the list "mail"."""
    return [each.decode() for each in r.lrange("mail", 0, -1)]
