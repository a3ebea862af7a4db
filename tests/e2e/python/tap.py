"""A proxy that records the requests to a database server, and can change them."""

import _thread
import contextlib
import select
import socket

import psycopg
from scene import port_of

WARM_UPS = 3  # A connection's first transactions send more.


class Tap:
    """All that a client sends before the server answers is one request.

    Its threads are unknown to `threading`, because psycopg2 commits in another way beside other threads.
    """

    def __init__(self, bank):
        self._target = "127.0.0.1", int(port_of(bank))
        self._listener = socket.create_server(("127.0.0.1", 0))
        self._requests = []
        self.port = self._listener.getsockname()[1]
        self.bank = (bank | {"port": self.port} if isinstance(bank, dict)
                     else psycopg.conninfo.make_conninfo(bank, port=self.port))
        self.edit = lambda request: request  # An OSError cuts the connection.
        _thread.start_new_thread(self._accept, ())

    def _accept(self):
        with self._listener, contextlib.suppress(OSError):
            while True:
                _thread.start_new_thread(self._relay, self._listener.accept()[:1])

    def _relay(self, client):
        with client, socket.create_connection(self._target) as server, contextlib.suppress(OSError):
            for each in client, server:
                each.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            source = None
            while True:
                last, source = source, select.select([client, server], [], [])[0][0]
                if not (data := source.recv(65536)):
                    return
                if source is client and last is not client:
                    self._requests.append(data)
                server.sendall(self.edit(data)) if source is client else client.sendall(data)

    def take(self):
        """Return the requests since the last call."""
        requests, self._requests = self._requests, []
        return requests

    def measure(self, work):
        """Return the requests of one call in the steady state."""
        runs = []
        for _ in range(WARM_UPS + 2):
            work()
            runs.append(self.take())
        return min(runs[WARM_UPS:], key=len)

    def close(self):
        self._listener.shutdown(socket.SHUT_RDWR)
