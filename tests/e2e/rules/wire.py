"""What the relay must know of each database's protocol: where a request ends, and how to make it fail.

A real cancel hits a statement only by chance. So these classes put a failing statement in its way, which leaves
the session in the same state.
"""

import re
from collections.abc import Iterator
from io import BufferedReader


class PostgreSQL:
    """See the PostgreSQL manual, "Message Formats"."""

    _MISSING = b"relay_cancel"  # no statement or portal has this name
    _CANCELLED = b"SERROR\0VERROR\0C57014\0Mcanceling statement due to user request\0\0"
    _QUOTE_OR_GAP = re.compile(rb"'[^']*'|(\$\w*\$).*?\1|;(?=\s*\w)", re.DOTALL)

    def _pack(self, kind: bytes, body: bytes) -> bytes:
        return kind + (len(body) + 4).to_bytes(4) + body

    def _read(self, stream: BufferedReader, head_size: int = 5) -> bytes:
        head = stream.read(head_size)
        return head + stream.read(int.from_bytes(head[-4:]) - 4) if len(head) == head_size else b""

    def read_requests(self, stream: BufferedReader) -> Iterator[list[bytes]]:
        """Yield the messages of each request."""
        yield [self._read(stream, head_size=4)]  # The adapters ask for no encryption, so this is the start-up.
        request = []
        while message := self._read(stream):
            request.append(message)
            if message[:1] not in b"PBDEC":
                yield request
                request = []

    def read_answers(self, stream: BufferedReader) -> Iterator[bytes]:
        answer = b""
        while message := self._read(stream):
            is_cancel = message[:1] == b"E" and self._MISSING in message
            answer += self._pack(b"E", self._CANCELLED) if is_cancel else message
            if message[:1] not in b"SK2Dt":  # More follows these at once.
                yield answer
                answer = b""

    def is_command(self, request: list[bytes]) -> bool:
        return request[-1][:1] in (b"Q", b"S", b"H")

    def list_cancels(self, request: list[bytes]) -> Iterator[list[bytes]]:
        """Yield the request once for each of its statements, changed so that this one fails."""
        for i, message in enumerate(request):
            if message[:1] == b"E":
                yield [*request[:i], self._pack(b"E", self._MISSING + bytes(5)), *request[i + 1:]]
            elif message[:1] == b"Q":
                text = message[5:]
                gaps = [match.end() for match in self._QUOTE_OR_GAP.finditer(text) if match[0] == b";"]
                for start in b"", *(text[:gap] + b"EXECUTE " for gap in gaps):
                    yield [*request[:i], self._pack(b"Q", start + self._MISSING + b"\0")]


class MariaDB:
    """See the MariaDB manual, "Client/Server Protocol"."""

    _QUERY, _EXECUTE = b"\x03", b"\x17"
    _UNANSWERED = b"\x01", b"\x18", b"\x19"  # COM_QUIT, COM_STMT_SEND_LONG_DATA, COM_STMT_CLOSE
    _CANCEL = b"SIGNAL SQLSTATE '70100' SET MYSQL_ERRNO = 1317, MESSAGE_TEXT = 'Query was interrupted'"
    _GAP = re.compile(rb"XA START [^;]*; (?!END)|; (?=XA )")

    def _pack(self, body: bytes) -> bytes:
        return len(body).to_bytes(3, "little") + b"\0" + body

    def read_requests(self, stream: BufferedReader) -> Iterator[list[bytes]]:
        while len(head := stream.read(4)) == 4:
            yield [head + stream.read(int.from_bytes(head[:3], "little"))]

    def read_answers(self, stream: BufferedReader) -> Iterator[bytes]:
        return iter(stream.read1, b"")

    def is_command(self, request: list[bytes]) -> bool:
        return request[0][3] == 0 and request[0][4:5] not in self._UNANSWERED

    def list_cancels(self, request: list[bytes]) -> Iterator[list[bytes]]:
        """Yield the request so that it fails at once, after XA START, and before each later XA statement."""
        body = request[0][4:]
        if body[:1] in (self._QUERY, self._EXECUTE):
            yield [self._pack(self._QUERY + self._CANCEL)]
        if body[:1] == self._QUERY:
            for gap in self._GAP.finditer(body):
                yield [self._pack(body[:gap.end()] + self._CANCEL + b"; " + body[gap.end():])]
