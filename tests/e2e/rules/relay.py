"""Stands between an adapter and one database, and disturbs the request with a given number."""

import contextlib
import dataclasses
import re
import socket
import threading

from wire import MariaDB, PostgreSQL


@dataclasses.dataclass(frozen=True)
class Fault:
    drops_request: bool = False  # The connection ends before the server has the request.
    cancels: bool = False  # One statement of the request fails.
    drops_answer: bool = False  # The connection ends after the server has executed the request.


@dataclasses.dataclass(eq=False)
class Link:
    client: socket.socket
    server: socket.socket
    is_muted: bool = False


def shut_down(end: socket.socket, how: int = socket.SHUT_RDWR) -> None:
    with contextlib.suppress(OSError):
        end.shutdown(how)


class Relay:
    def __init__(self, server_port: int, wire: PostgreSQL | MariaDB) -> None:
        self._server_port, self._wire = server_port, wire
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.port = self._listener.getsockname()[1]
        self._mutex = threading.Lock()
        self._links: set[Link] = set()
        self.arm(None)
        threading.Thread(target=self._accept, daemon=True).start()

    def arm(self, fault: Fault | None, skipped: int = 0) -> None:
        """Let `skipped` requests pass, or as many statements for a cancel, and disturb the next one."""
        with self._mutex:
            self._fault, self._skipped = fault, skipped
            self.passed: list[str] = []  # the requests before the fault, as text
            self.hit: str | None = None  # the disturbed request

    def cut_all(self) -> None:
        for link in list(self._links):
            shut_down(link.client)

    def close(self) -> None:
        shut_down(self._listener)
        self.cut_all()

    def _accept(self) -> None:
        with self._listener, contextlib.suppress(OSError):
            while True:
                client, _ = self._listener.accept()
                link = Link(client, socket.create_connection(("127.0.0.1", self._server_port)))
                self._links.add(link)
                threading.Thread(target=self._serve, args=[link], daemon=True).start()

    def _serve(self, link: Link) -> None:
        with link.client, link.server:
            for end in link.client, link.server:
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            answers = threading.Thread(target=self._pass_answers, args=[link], daemon=True)
            answers.start()
            self._pass_requests(link)
            answers.join()
            self._links.remove(link)

    def _pass_requests(self, link: Link) -> None:
        with link.client.makefile("rb") as stream, contextlib.suppress(OSError):
            for request in self._wire.read_requests(stream):
                with self._mutex:
                    fault, request = self._choose_fault(request)
                if fault.drops_request:
                    break
                link.is_muted |= fault.drops_answer
                link.server.sendall(b"".join(request))
        shut_down(link.server, socket.SHUT_WR)

    def _pass_answers(self, link: Link) -> None:
        """Cut the client only after the server has ended the session, so that the two never race."""
        with link.server.makefile("rb") as stream, contextlib.suppress(OSError):
            for answer in self._wire.read_answers(stream):
                if link.is_muted:
                    # End only the reading, which still passes on the requests that the client has sent ahead.
                    shut_down(link.client, socket.SHUT_RD)
                else:
                    link.client.sendall(answer)
        shut_down(link.client)

    def _choose_fault(self, request: list[bytes]) -> tuple[Fault, list[bytes]]:
        """Return the fault for this request, and what to send in its place."""
        if not self._fault or self.hit is not None or not self._wire.is_command(request):
            return Fault(), request
        text = b" ".join(re.findall(rb"[ -~]{3,}", b"\0".join(message[5:] for message in request))).decode()
        choices = list(self._wire.list_cancels(request)) if self._fault.cancels else [request]
        if self._skipped >= len(choices):
            self._skipped -= len(choices)
            self.passed.append(text)
            return Fault(), request
        self.hit = f"{text} (place {self._skipped + 1} of {len(choices)})" if choices[1:] else text
        return self._fault, choices[self._skipped]
