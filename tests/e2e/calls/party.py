"""What the checks of both sides share: an adapter, the runner's own client, and the rows of one check."""

import assent
from adapter import Adapter
from banks import execute, wait_for

RESOURCE = "postgresql_a"
GRPC_SERVICE, GRPC_METHOD = "check.Service", "Run"
SETTLE_S = 8  # less than the agent's scan_interval


def encode_text(text):
    """Return a google.protobuf.StringValue."""
    data, size = text.encode(), len(text.encode())
    return b"\n" + bytes([size] if size < 128 else [size % 128 + 128, size // 128]) + data


def decode_text(message):
    return message[2 if len(message) < 130 else 3:].decode()


class Party:
    def __init__(self, command, banks):
        self.banks, self.client = banks, assent.Client()
        self.adapter = Adapter(command, banks, False, set())
        self.number = None

    def begin(self):
        self.number = next(self.banks.numbers)

    def insert(self, mark):
        return f"INSERT INTO marks VALUES ({self.number}, '{mark}')"

    def write(self, mark):
        return ["sql", RESOURCE, self.insert(mark)]

    def commit_alone(self, text):
        connection = self.banks.connect("a")
        execute(connection, text)
        connection.close()

    def expect_rows(self, *marks):
        assert wait_for(lambda: not self.banks.has_open_work(), SETTLE_S), "work stays open or prepared"
        rows = self.banks.read_rows(self.number)
        assert rows == sorted(marks), f"it has the rows {rows}"

    def finish(self):
        complaint = self.adapter.finish()
        self.client.close()
        assert not complaint, complaint
