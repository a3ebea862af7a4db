"""The services and the third party that a hook talks to. Each request gets the next answer of a script."""

import concurrent.futures
import http.server
import threading
from typing import NamedTuple

import grpc
from banks import execute
from party import GRPC_METHOD, GRPC_SERVICE, RESOURCE


class Answer(NamedTuple):
    joins: bool = True  # if the request has a context
    writes: bool = True  # the mark "service"
    status: int = 200
    refuses: bool = False
    fault: str = ""  # "silent": it hangs up. "broken": it does so inside the body
    location: str = ""


class Request(NamedTuple):
    method: str
    path: str
    headers: dict  # with names in lower case


class Peer:
    def __init__(self, party, protocol):
        self._party = party
        self.script, self.requests = [], []  # The script's last answer is repeated.
        self.port = self._serve_http() if protocol == "http" else self._serve_grpc()

    def _answer(self, request):
        """Do the work. Return the answer and the vote."""
        answer = self.script[min(len(self.requests), len(self.script) - 1)]
        self.requests.append(request)
        text = self._party.insert("service") if answer.writes else "SELECT 1"
        if not (answer.joins and (context := request.headers.get("assent-context"))):
            self._party.commit_alone(text)
            return answer, None
        connection = self._party.banks.connect("a")
        try:
            with self._party.client.join(context) as t:
                t.enlist(RESOURCE, connection)
                execute(connection, text)
                if answer.refuses:
                    raise LookupError("out of stock")
        except Exception as error:
            return answer, getattr(error, "vote", None) or t.vote
        finally:
            connection.close()
        return answer, t.vote

    def _serve_http(self):
        peer = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                self.rfile.read(int(self.headers.get("Content-Length", 0)))
                headers = {name.lower(): ", ".join(self.headers.get_all(name)) for name in self.headers}
                answer, vote = peer._answer(Request(self.command, self.path, headers))
                if answer.fault == "silent":
                    return
                self.send_response(answer.status)
                for name, value in (("Assent-Vote", vote), ("Location", answer.location),
                                    ("Connection", "close"), ("Content-Length", 100 if answer.fault else 4)):
                    if value:
                        self.send_header(name, value)
                self.end_headers()
                self.wfile.write(b"done")

            do_POST = do_GET

            def log_message(self, *arguments):
                pass

        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.stop = server.shutdown
        return server.server_port

    def _serve_grpc(self):
        def run(message, context):
            answer, vote = self._answer(Request("POST", "", dict(context.invocation_metadata())))
            if vote and not answer.fault:
                context.set_trailing_metadata([("assent-vote", vote)])
            if answer.fault or answer.status >= 400:
                is_lost = answer.fault or answer.status > 500
                context.abort(grpc.StatusCode.UNAVAILABLE if is_lost else grpc.StatusCode.INTERNAL, "failed")
            return b""

        handler = grpc.method_handlers_generic_handler(
            GRPC_SERVICE, {GRPC_METHOD: grpc.unary_unary_rpc_method_handler(run)})
        server = grpc.server(concurrent.futures.ThreadPoolExecutor(4), handlers=[handler])
        port = server.add_insecure_port("127.0.0.1:0")
        server.start()
        self.stop = lambda: server.stop(0).wait()
        return port
