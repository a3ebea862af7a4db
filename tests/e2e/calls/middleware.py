"""The checks of a service's middleware. Those named check_* apply to HTTP and gRPC."""

import gzip
import http.client
import json
import urllib.parse
from typing import NamedTuple

import assent
import grpc
from banks import execute, wait_for
from party import GRPC_METHOD, GRPC_SERVICE, RESOURCE, Party, decode_text, encode_text

PATIENCE_S = 30
READ = ["transaction", [["read", RESOURCE, "SELECT count(*) FROM marks"]]]


class Response(NamedTuple):
    status: int
    headers: list  # pairs, with names in lower case
    body: str

    def list_values(self, name):
        return [value for its, value in self.headers if its == name]

    def lists(self, name, word):
        return word in [each.strip().lower() for value in self.list_values(name) for each in value.split(",")]


class Subject(Party):
    def __init__(self, command, banks, protocol, **settings):
        super().__init__(command, banks)
        self.facts = self.adapter.start(**settings)
        self.start = self._start_http if protocol == "http" else self._start_grpc
        self._channel = protocol == "grpc" and grpc.insecure_channel(f"127.0.0.1:{self.facts['port']}")

    def _start_http(self, steps, headers, method="POST"):
        """Send the request. Return a function that waits for the response, and one that hangs up."""
        def wait():
            response = connection.getresponse()
            body = response.read()
            connection.close()
            is_packed = body and response.getheader("Content-Encoding") == "gzip"
            return Response(response.status, [(name.lower(), value) for name, value in response.getheaders()],
                            (gzip.decompress(body) if is_packed else body).decode())

        connection = http.client.HTTPConnection("127.0.0.1", self.facts["port"], timeout=PATIENCE_S)
        connection.request(method, "/run?" + urllib.parse.urlencode({"steps": json.dumps(steps)}),
                           headers={"Accept-Encoding": "gzip", **headers})
        return wait, connection.close

    def _start_grpc(self, steps, headers, method="POST"):
        def wait():
            status = {grpc.StatusCode.OK: 200, grpc.StatusCode.UNAVAILABLE: 503}.get(future.code(), 500)
            return Response(status, list(future.trailing_metadata() or ()),
                            decode_text(future.result()) if status == 200 else "")

        metadata = [(name.lower(), value) for name, value in headers.items()]
        future = self._channel.unary_unary(f"/{GRPC_SERVICE}/{GRPC_METHOD}").future(
            encode_text(json.dumps(steps)), PATIENCE_S, metadata)
        return wait, future.cancel

    def save(self, *more):
        """Return the handler's own transaction, with a write."""
        return ["transaction", [self.write("service"), *more]]

    def ask(self, *steps):
        return self.start(steps, {})[0]()

    def call(self, *steps, method="POST", commits=True):
        """Return the response, and whether its one vote is a yes."""
        response = None
        try:
            with self.client.transaction() as t:
                with t.call("service") as call:
                    response = self.start(steps, {"Assent-Context": call.context}, method)[0]()
                    votes = response.list_values("assent-vote")
                    assert len(votes) == 1, f"it has {len(votes)} votes: {response}"
                    call.accept(votes[0])
                if not commits:
                    t.rollback()
        except assent.RolledBack:
            return response, False
        return response, True

    def expect(self, status, is_yes, *steps, method="POST", rows=()):
        """None stands for any status."""
        response, has_voted_yes = self.call(*steps, method=method)
        assert has_voted_yes == is_yes and status in (None, response.status), f"{has_voted_yes}: {response}"
        self.expect_rows(*rows)
        return response


def check_commit(s):
    s.expect(200, True, s.save(), rows=["service"])


def check_rollback(s):
    assert s.call(s.save(), commits=False)[1]
    s.expect_rows()


def check_failure_refuses(s):
    s.expect(500, False, s.save(), ["fail"])


def check_caught_failure_of_its_own_transaction_refuses(s):
    """But if that is only a savepoint, the handler may go on without its write."""
    s.expect(None, s.facts.get("has_savepoints", False), ["try", [s.save(["fail"])]])


def check_later_requests_commit_alone(s):
    """A pool's thread must not keep the request that it served last."""
    for _ in range(8):
        assert s.call(s.save(), commits=False)[1]
        assert s.ask(s.save()).status == 200
    s.expect_rows(*["service"] * 8)


def http_handled_failure_refuses(s):
    if s.facts.get("handles_errors", True):
        s.expect(None, False, s.save(["handled"]))
        s.expect(None, False, s.save(), ["handled"])


def http_redirect_is_a_yes(s):
    s.expect(303, True, s.save(), ["header", "Location", "/there"], ["status", 303], rows=["service"])


def http_lookup_that_finds_nothing_is_a_yes(s):
    for method in "GET", "HEAD":
        s.expect(404, True, READ, ["status", 404], method=method)
        s.expect(404, True, ["transaction", [*READ[1], ["missing"]]], method=method)
        s.expect(403, True, ["status", 403], method=method)


def http_other_errors_refuse(s):
    s.expect(404, False, READ, ["status", 404])
    s.expect(500, False, READ, ["status", 500], method="GET")
    s.expect(404, False, s.save(), ["status", 404], method="GET")
    s.expect(404, False, s.save(["missing"]), method="GET")


def http_complete_response_in_pieces_is_no_stream(s):
    assert s.expect(200, True, s.save(), ["pieces"], rows=["service"]).body == "done"


# A caller that has gone

def give_up(s, is_prepared):
    """The request waits for a lock until the caller has rolled back, or the caller ignores its response."""
    blocker = s.banks.connect("a")
    execute(blocker, "BEGIN" if is_prepared else "BEGIN; LOCK TABLE marks")
    with s.client.transaction() as t:
        with t.call("service") as call:
            wait, hang_up = s.start([s.save()], {"Assent-Context": call.context})
            if is_prepared:
                assert wait().status == 200
            else:
                assert wait_for(lambda: execute(blocker, "SELECT 1 FROM pg_locks WHERE NOT granted"))
                hang_up()
        t.rollback()
    blocker.close()
    s.expect_rows()


def check_work_for_a_caller_that_has_gone_ends_without_a_scan(s):
    give_up(s, is_prepared=False)


def check_branch_of_a_lost_response_ends_without_a_scan(s):
    give_up(s, is_prepared=True)


# Headers

def check_handler_does_not_see_the_context(s):
    assert s.expect(200, True, ["echo", "Assent-Context"]).body == "none"
    assert s.expect(200, True, ["echo", "User-Agent" if s._channel else "Accept-Encoding"]).body != "none"


def check_handler_cannot_add_a_vote(s):
    s.expect(200, True, s.save(), ["header", "Assent-Vote", "inner"], rows=["service"])
    assert not s.ask(["header", "Assent-Vote", "inner"]).list_values("assent-vote")


def http_no_cache_stores_a_vote(s):
    cached = [["header", "Cache-Control", "public, max-age=60"], ["header", "Vary", "Cookie"]]
    for last in [], [["status", 500]]:
        response = s.call(*cached, *last, method="GET")[0]
        assert response.lists("cache-control", "no-store") and not response.lists("cache-control", "public")
        assert response.lists("vary", "assent-context") and response.lists("vary", "cookie"), response


def http_no_cache_answers_a_call_with_a_plain_response(s):
    response = s.ask(["header", "Cache-Control", "max-age=60"], ["header", "Vary", "Cookie"])
    assert response.list_values("cache-control") == ["max-age=60"]
    assert response.lists("vary", "assent-context") and response.lists("vary", "cookie"), response


def check_closed_client_is_unavailable(s):
    """This comes last."""
    s.adapter.ask([["close"]])
    with s.client.transaction() as t:
        with t.call("service") as call:
            response = s.start([s.save()], {"Assent-Context": call.context})[0]()
        t.rollback()
    assert response.status == 503 and not response.list_values("assent-vote"), response
    s.expect_rows()
