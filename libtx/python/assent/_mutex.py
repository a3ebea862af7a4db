"""The mutex that a psycopg2 connection takes for each statement. psycopg2 has no method to hold it."""

import ctypes
import sys

# In these versions the mutex is the first field after the object's header (psycopg/connection.h).
KNOWN_LAYOUTS = "2.8", "2.9"
PTHREAD_MUTEX_RECURSIVE = 1

_libc = ctypes.CDLL(None)


class Mutex:
    """Must not outlive its connection."""

    def __init__(self, connection: object) -> None:
        self._pointer = ctypes.c_void_p(id(connection) + object.__basicsize__)

    @classmethod
    def find(cls, connection: object) -> "Mutex | None":
        return cls(connection) if sys.modules["psycopg2"].__version__.startswith(KNOWN_LAYOUTS) else None

    def make_recursive(self) -> bool:
        """Let the holder call the connection's methods, for good. False: another thread holds the mutex.

        The first call for a connection replaces the mutex, so no other thread may begin a statement then.
        """
        results: list[int] = []
        try:
            # No signal handler can run inside extend(), so every lock is counted.
            results.extend(map(_libc.pthread_mutex_trylock, [self._pointer] * 2))
        finally:
            list(map(_libc.pthread_mutex_unlock, [self._pointer] * results.count(0)))
        if results[0]:
            return False
        if results[1]:
            attributes = (ctypes.c_longlong * 2)()  # pthread_mutexattr_t has at most 8 bytes
            _libc.pthread_mutexattr_init(attributes)
            _libc.pthread_mutexattr_settype(attributes, PTHREAD_MUTEX_RECURSIVE)
            _libc.pthread_mutex_init(self._pointer, attributes)
            _libc.pthread_mutexattr_destroy(attributes)
        return True

    def try_lock(self) -> bool:
        return not _libc.pthread_mutex_trylock(self._pointer)

    def lock(self) -> None:
        _libc.pthread_mutex_lock(self._pointer)

    def unlock(self) -> None:
        """Once the mutex is recursive, this does nothing unless the calling thread holds it."""
        _libc.pthread_mutex_unlock(self._pointer)
