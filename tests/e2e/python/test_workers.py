"""A module-level client in the forked workers of gunicorn and Celery."""

import concurrent.futures
import contextlib
import functools
import json
import os
import pathlib
import select
import socket
import urllib.parse

import celery
import pytest
from banks import balances, stopped, wait_until
from web import running, serving

HERE = pathlib.Path(__file__).parent


@contextlib.contextmanager
def start_gunicorn(kind, tmp_path, **environment):
    with serving("gunicorn", "--preload", f"--worker-class={kind}", "worker_app", tmp_path=tmp_path,
                 directory=HERE, **environment) as post:
        yield lambda: post("/")[1]


@contextlib.contextmanager
def start_celery(tmp_path, **environment):
    for name in "queue", "results":
        (tmp_path / name).mkdir()
    transport = {"data_folder_in": f"{tmp_path}/queue", "data_folder_out": f"{tmp_path}/queue",
                 "control_folder": f"{tmp_path}/control", "polling_interval": 0.05}
    settings = {"broker_url": "filesystem://localhost", "broker_transport_options": transport,
                "result_backend": f"file://{tmp_path}/results", "worker_enable_remote_control": False}

    def call():
        """The transport lets a worker read a message that is only half written. So this moves it in."""
        result = app.send_task("transfer")
        for message in (tmp_path / "outbox").iterdir():
            message.rename(tmp_path / "queue" / message.name)
        wait_until(lambda: any(path.read_text().endswith("}") for path in tmp_path.glob(f"*/*{result.id}")))
        return result.get()

    (tmp_path / "outbox").mkdir()
    own = settings | {"broker_transport_options": transport | {"data_folder_out": f"{tmp_path}/outbox"}}
    with celery.Celery(changes=own, set_as_current=False) as app, running(
            "celery", "--app=worker_app", "worker", "--pool=prefork", "--concurrency=1", "--without-mingle",
            "--without-gossip", "--without-heartbeat", directory=HERE, CELERY_SETTINGS=json.dumps(settings),
            **environment):
        yield call


@pytest.fixture(params=["sync", "gthread", "gevent", "celery"])
def start(request, tmp_path):
    if request.param == "celery":
        return functools.partial(start_celery, tmp_path)
    return functools.partial(start_gunicorn, request.param, tmp_path)


def check_books(answers, earlier=0):
    """A short timeout can leave any transfer in doubt on a busy machine."""
    results = [answer["result"] for answer in answers]
    a, b = balances()
    assert a + b == 2000 and (b - 1000) // 10 >= earlier + results.count("committed")
    assert set(results) <= {"committed", "retryable", "InDoubt"}
    assert len({answer["worker"] for answer in answers}) == 1 and answers[0]["is_forked"]


def repeat_until_committed(transfer, answers):
    wait_until(lambda: answers.append(transfer()) or answers[-1]["result"] == "committed")


def test_a_worker_outlives_outages(start):
    with contextlib.ExitStack() as stack:
        with stopped("COORDINATOR"):
            transfer = stack.enter_context(start())
            answers = [transfer()]
        assert answers[0]["result"] == "retryable"
        repeat_until_committed(transfer, answers)
        with stopped("COORDINATOR"):  # The worker has a session now, and sends its request to commit.
            answers.append(transfer())
        assert answers[-1]["result"] == "InDoubt"
        repeat_until_committed(transfer, answers)
    check_books(answers)


@contextlib.contextmanager
def relay(listener):
    """Pass connections on to the coordinator. The end of the block cuts them, as a crash would."""
    def forward():
        peers = {}
        while stop not in (ready := select.select([stop, listener, *peers], [], [])[0]):
            for source in ready:
                if source is listener:
                    near, far = listener.accept()[0], socket.create_connection((url.hostname, url.port))
                    peers |= {stack.enter_context(near): far, stack.enter_context(far): near}
                elif data := source.recv(65536):
                    peers[source].sendall(data)
                else:
                    del peers[source]

    url = urllib.parse.urlsplit(os.environ["ASSENT_COORDINATORS"])
    stop, stopper = socket.socketpair()
    with stop, contextlib.ExitStack() as stack, concurrent.futures.ThreadPoolExecutor(1) as thread, stopper:
        thread.submit(forward)
        yield


def test_a_worker_with_a_session_rolls_back_while_no_coordinator_listens(tmp_path):
    with socket.socket() as spare:
        spare.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        spare.bind(("127.0.0.1", 0))
        address = spare.getsockname()
        with start_gunicorn("sync", tmp_path, ASSENT_COORDINATORS=f"tcp://127.0.0.1:{address[1]}") as transfer:
            with socket.create_server(address) as listener, relay(listener):
                repeat_until_committed(transfer, answers := [])
            answers += [transfer(), transfer()]
            assert [answer["result"] for answer in answers[-2:]] == ["retryable"] * 2
            with socket.create_server(address) as listener, relay(listener):
                repeat_until_committed(transfer, answers)
    check_books(answers)


def test_the_parent_has_used_the_client(start):
    with start(USE_AT_IMPORT="1") as transfer:
        repeat_until_committed(transfer, answers := [])
    check_books(answers, earlier=1)
