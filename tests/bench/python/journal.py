"""The log of hand-written two-phase commit: a preallocated file, in which decisions share a forced write."""

import asyncio
import os
import tempfile
import threading

DECISION_BYTES = 200
FILE_BYTES = 1 << 20


class Ring:
    """The file is in TMPDIR, like the databases. Writing never changes its size."""

    def __init__(self):
        self._file = tempfile.TemporaryFile(buffering=0)
        self._file.write(bytes(FILE_BYTES))
        os.fsync(self._file.fileno())
        self._offset = 0

    def force(self, gids):
        data = b"".join(gid.encode().ljust(DECISION_BYTES) for gid in gids)
        if self._offset + len(data) > FILE_BYTES:
            self._offset = 0
        self._offset += os.pwrite(self._file.fileno(), data, self._offset)
        os.fdatasync(self._file.fileno())


class ThreadJournal:
    """A thread that finds the file idle writes all waiting decisions."""

    def __init__(self):
        self._ring = Ring()
        self._changed = threading.Condition(threading.Lock())
        self._waiting = []
        self._is_writing = False
        self._submitted = self._forced = 0

    def log(self, gid):
        with self._changed:
            self._waiting.append(gid)
            mine = self._submitted = self._submitted + 1
            while self._forced < mine:
                if self._is_writing:
                    self._changed.wait()
                else:
                    self._write_waiting()

    def _write_waiting(self):
        gids, self._waiting, self._is_writing = self._waiting, [], True
        self._changed.release()
        try:
            self._ring.force(gids)
        finally:
            self._changed.acquire()
            self._is_writing = False
            self._changed.notify_all()
        self._forced += len(gids)


class TaskJournal:
    """Writes in another thread, so the loop goes on."""

    def __init__(self):
        self._ring = Ring()
        self._waiting = {}  # a future for each gid
        self._is_writing = False

    def log(self, gid):
        self._waiting[gid] = logged = asyncio.get_running_loop().create_future()
        if not self._is_writing:
            self._write_waiting()
        return logged

    def _write_waiting(self):
        def finish(write):
            for logged in batch.values():
                if failure := write.exception():
                    logged.set_exception(failure)
                else:
                    logged.set_result(None)
            self._is_writing = False
            if self._waiting:
                self._write_waiting()

        batch, self._waiting, self._is_writing = self._waiting, {}, True
        asyncio.get_running_loop().run_in_executor(None, self._ring.force, batch).add_done_callback(finish)
