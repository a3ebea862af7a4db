"""The checks of a caller's hook. Those named check_* apply to HTTP and gRPC."""

import socket

from party import RESOURCE, Party
from peer import Answer, Peer

SERVICES = 40
JOINS, ALONE = Answer(), Answer(joins=False)
LOOKS_UP = Answer(writes=False)


class Subject(Party):
    """Each check has a service of its own, which the adapter's client has never called."""

    def __init__(self, command, banks, protocol):
        super().__init__(command, banks)
        self.peer = Peer(self, protocol)
        self._closed = socket.socket()  # It refuses connections, because it does not listen.
        self._closed.bind(("127.0.0.1", 0))
        self.origin = f"http://127.0.0.1:{self.peer.port}"
        self.urls = {f"s{n}": f"{self.origin}/s{n}" for n in range(SERVICES)}
        self.urls["down"] = f"http://127.0.0.1:{self._closed.getsockname()[1]}"
        self._unused = iter(self.urls)
        self.adapter.start(services=self.urls)

    def begin(self):
        super().begin()
        self.service = next(self._unused)
        self.url = f"{self.urls[self.service]}/run"

    def send(self, method="POST", url=None, step="request"):
        return [step, self.service, method, url or self.url]

    def run(self, script, *steps):
        """Run the steps and a write in a transaction, with at most three attempts."""
        self.peer.script, self.peer.requests = script, []
        self.answer = self.adapter.ask([["retry", 3, [["transaction", [*steps, self.write("caller")]]]]])

    def expect(self, *rows, runs=1, requests=1):
        """It must have failed unless the caller's row is expected."""
        assert ("caller" in rows) != bool(self.answer["error"]), f"it has answered {self.answer}"
        assert self.answer["runs"] == runs, f"it has answered {self.answer}"
        assert len(self.peer.requests) == requests, f"it has sent {len(self.peer.requests)} requests"
        self.expect_rows(*rows)

    def list_contexts(self):
        return [request.headers.get("assent-context") for request in self.peer.requests]

    def make_known(self):
        self.run([LOOKS_UP], self.send())
        self.expect("caller")
        Party.begin(self)

    def finish(self):
        self.peer.stop()
        super().finish()


def check_commit(s):
    s.run([JOINS], s.send())
    s.expect("caller", "service")


def check_rollback(s):
    s.run([JOINS], s.send(), ["fail"])
    s.expect()


def check_caught_refusal(s):
    s.run([Answer(refuses=True, status=409)], ["try", [s.send()]])
    s.expect()


def check_no_context_outside_of_a_transaction(s):
    s.peer.script, s.peer.requests = [JOINS], []
    assert not s.adapter.ask([s.send()])["error"]
    assert s.list_contexts() == [None]


# A transaction that cannot commit

def check_no_call_after_an_answer_without_vote(s):
    s.run([ALONE], ["try", [s.send()]], s.send())
    s.expect("service")


def check_no_call_after_a_refusal(s):
    s.run([Answer(refuses=True, status=409), JOINS], ["try", [s.send()]], s.send())
    s.expect()


def check_no_call_after_a_failed_statement(s):
    s.run([JOINS], ["try", [["sql", RESOURCE, "SELEC 1"]]], s.send())
    s.expect(requests=0)


def check_resend_after_silence_becomes_a_retry(s):
    s.run([Answer(fault="silent"), JOINS], ["try", [s.send()]], ["once", [s.send()]])
    s.expect("caller", "service", runs=2, requests=2)


def http_broken_response_does_not_count(s):
    s.run([Answer(fault="broken"), JOINS], ["try", [s.send()]], ["once", [s.send()]])
    s.expect("caller", "service", runs=2, requests=2)


def http_broken_response_is_retried(s):
    s.run([Answer(fault="broken"), JOINS], s.send())
    s.expect("caller", "service", runs=2, requests=2)


def http_unread_body_counts(s):
    s.run([JOINS], s.send(step="peek"))
    s.expect("caller", "service")


# Retries

def check_no_retry_after_silence_of_a_stranger(s):
    s.run([Answer(joins=False, fault="silent")], s.send())
    s.expect("service")


def check_no_retry_after_502_of_a_stranger(s):
    s.run([Answer(joins=False, status=502)], ["try", [s.send()]])
    s.expect("service")


def check_no_retry_after_500_without_vote(s):
    s.make_known()
    s.run([Answer(joins=False, status=500)], ["try", [s.send()]])
    s.expect("service")


def check_retry_after_silence_of_a_service_that_has_joined(s):
    s.run([Answer(fault="silent"), JOINS], s.send())
    s.expect("caller", "service", runs=2, requests=2)


def check_retry_after_502_for_a_known_service(s):
    s.make_known()
    s.run([Answer(joins=False, writes=False, status=502), JOINS], ["try", [s.send()]])
    s.expect("caller", "service", runs=2, requests=2)


def check_retry_of_a_request_that_was_not_sent(s):
    s.run([JOINS], ["request", "down", "POST", s.urls["down"] + "/run"])
    s.expect(runs=3, requests=0)


# Statuses, URLs and headers

def http_404_with_a_yes_reaches_the_program(s):
    s.run([Answer(writes=False, status=404), JOINS], s.send("GET"), s.send())
    s.expect("caller", "service", requests=2)
    assert s.answer["seen"] == ["404", "200"]


def http_call_bypasses_caches(s):
    s.run([LOOKS_UP], s.send("GET"))
    control = s.peer.requests[0].headers.get("cache-control", "")
    assert "no-cache" in control and "no-store" in control, control


def http_dots_that_lead_into_the_service(s):
    s.run([JOINS], s.send(url=f"{s.origin}/other/../{s.service}/run"))
    s.expect("caller", "service")


def http_dots_that_leave_the_service(s):
    s.run([LOOKS_UP], s.send("GET", f"{s.urls[s.service]}/../other"))
    s.expect("caller")
    assert s.list_contexts() == [None]


# Redirects. The adapter's client follows them, or hands them to the program.

def redirect(status, location, joins=True):
    return Answer(joins=joins, writes=False, status=status, location=location)


def expect_hop_to_take_part(s):
    """The hop may also have been refused, or left to the program."""
    assert all(s.list_contexts()[1:]), "a hop has no context"
    s.expect_rows(*([] if s.answer["error"] else ["caller", "service"][:len(s.peer.requests)]))


def http_redirect_within_the_service(s):
    s.run([redirect(307, s.url + "/there"), JOINS], s.send())
    expect_hop_to_take_part(s)


def http_redirect_into_the_service(s):
    s.run([redirect(307, s.url), JOINS], s.send(url=f"{s.origin}/other"))
    assert s.list_contexts()[0] is None
    expect_hop_to_take_part(s)


def http_redirected_write_does_not_leave_the_service(s):
    s.run([redirect(307, f"{s.origin}/internal"), JOINS], s.send(), ["fail"])
    s.expect()


def http_redirect_of_a_proxy_leaves_nothing_alone(s):
    s.run([redirect(308, s.url + "/there", joins=False), JOINS], s.send(), ["fail"])
    s.expect_rows()


def http_redirected_read_has_no_context(s):
    s.run([Answer(status=303, location=f"{s.origin}/other"), LOOKS_UP], s.send())
    assert not any(s.list_contexts()[1:]), "the context has reached a third party"
    s.expect("caller", "service", requests=len(s.peer.requests))
