"""A module-level client in the forked workers of gunicorn and Celery."""

import contextlib
import functools
import json
import pathlib
import subprocess

import celery
import pytest
from banks import BANKS, BUILD, balances, stopped, wait_until
from web import running, serving

HERE = pathlib.Path(__file__).parent


@contextlib.contextmanager
def start_gunicorn(kind, **environment):
    with serving("gunicorn", "--preload", f"--worker-class={kind}", "worker_app", directory=HERE,
                 **environment) as post:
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
    return functools.partial(start_gunicorn, request.param)


def check_books(answers, earlier=0):
    """A short timeout can leave any transfer in doubt on a busy machine."""
    results = [answer["result"] for answer in answers]
    pairs = [balances(account) for account in range(1, 11)]
    assert {a + b for a, b in pairs} == {2000}
    assert sum(b - 1000 for _, b in pairs) // 10 >= earlier + results.count("committed")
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
def daemon(name, *flags):
    with subprocess.Popen([BUILD / name, "--insecure=true", *flags], env={}) as process:
        try:
            yield
        finally:
            process.kill()


def test_a_worker_with_a_session_rolls_back_while_the_coordinator_is_dead(tmp_path_factory):
    home = tmp_path_factory.mktemp("own")  # short enough for a socket
    address = f"ipc://{home}/socket"
    coordinator = functools.partial(daemon, "txcoordd", f"--data_dir={home}/data", f"--listen={address}")
    resources = [f"--resource.bank_{x}=postgresql {bank} user=postgres" for x, bank in zip("ab", BANKS)]
    with (daemon("txagentd", f"--coordinators={address}", "--listen=none", *resources),
          start_gunicorn("sync", ASSENT_COORDINATORS=address, ASSENT_INSECURE="1") as transfer):
        with coordinator():
            repeat_until_committed(transfer, answers := [])
        # A commit is in doubt if it leaves before the client has noticed the loss.
        wait_until(lambda: answers.append(transfer()) or answers[-1]["result"] != "InDoubt")
        assert answers[-1]["result"] == "retryable"
        with coordinator():
            repeat_until_committed(transfer, answers)
            check_books(answers)


def test_the_parent_has_used_the_client(start):
    with start(USE_AT_IMPORT="1") as transfer:
        repeat_until_committed(transfer, answers := [])
    check_books(answers, earlier=1)
