"""Runs real servers for the tests."""

import contextlib
import http.client
import json
import os
import pathlib
import signal
import socket
import subprocess
import sys
import tempfile

# The first worker alone gets the crash point, so that its replacement lives.
GUNICORN_CONFIG = """
import os
control_socket_disable = True
timeout = 0
def post_fork(server, worker):
    if worker.age == 1 and "FIRST_WORKER_CRASH" in os.environ:
        os.environ["ASSENT_CRASH"] = os.environ["FIRST_WORKER_CRASH"]
"""


@contextlib.contextmanager
def running(module, *arguments, directory, pass_fds=(), **environment):
    """Run `python -m module` with the modules of this directory, and end it with all its workers."""
    environment = os.environ | {"PYTHONPATH": f"{os.environ['PYTHONPATH']}:{directory}"} | environment
    with subprocess.Popen([sys.executable, "-m", module, *arguments], env=environment, pass_fds=pass_fds,
                          start_new_session=True) as server:
        try:
            yield server
        finally:
            server.terminate()
            try:
                server.wait(60)
            finally:
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(server.pid, signal.SIGKILL)


@contextlib.contextmanager
def serving(server, *arguments, **options):
    """Yield a function that posts to gunicorn or uvicorn, and returns the status and the JSON."""
    def post(path):
        with contextlib.closing(http.client.HTTPConnection("localhost")) as connection:
            connection.sock = socket.socket(socket.AF_UNIX)
            connection.sock.settimeout(120)
            connection.sock.connect(f"{home}/http")
            connection.request("POST", path)
            response = connection.getresponse()
            return response.status, json.load(response)

    # pytest's tmp_path can be too long for a socket.
    with tempfile.TemporaryDirectory() as home, socket.socket(socket.AF_UNIX) as listener:
        (config := pathlib.Path(home, "config.py")).write_text(GUNICORN_CONFIG)
        listener.bind(f"{home}/http")
        listener.listen()
        fd = listener.fileno()
        flags = [f"--fd={fd}"] if server == "uvicorn" else [f"--bind=fd://{fd}", f"--config={config}"]
        with running(server, *flags, *arguments, pass_fds=[fd], **options):
            listener.close()  # A server that dies now refuses the requests.
            yield post
