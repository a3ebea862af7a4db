"""make bench NAME=tls: new groups with and without examples/stunnel take turns. pytest provides the hosts."""
import os
import re
from concurrent.futures import ThreadPoolExecutor
from statistics import median

from hosts import sql, until
from tunnels import MACHINES, Group, stop

TXBENCH = ("txbench --databases 'host=db user=app dbname=bank_a; host=db user=app dbname=bank_b' "
           "--accounts 10000 --rounds 1 --base direct")
RECORD_UPDATES = """SET ROLE app; CREATE TABLE updates (at timestamptz);
    CREATE FUNCTION record_update() RETURNS trigger LANGUAGE plpgsql
        AS 'BEGIN INSERT INTO updates VALUES (clock_timestamp()); RETURN NULL; END';
    CREATE TRIGGER record_update AFTER UPDATE ON accounts EXECUTE FUNCTION record_update()"""


def measure_speed(group):
    table = group.run(f"{TXBENCH} --init=true --modes direct,remote --clients 1,8 --seconds 1")
    figures = {}
    rows = re.findall(r"^ +(\d) +(direct|remote) +(\d+) +([\d.]+)", table, re.M)
    for clients, mode, per_second, p50_ms in rows:
        if clients == "1":
            figures[f"{mode}, 1 client, p50 ms"] = float(p50_ms)
        else:
            figures[f"{mode}, 8 clients, tx/s"] = float(per_second)
    assert len(figures) == 4
    return figures


def measure_failover_ms(group):
    """Kills the leader's process, and returns the longest pause between two transfers of a running client."""
    leader = group.leader()
    sql(RECORD_UPDATES)
    with ThreadPoolExecutor() as pool:
        load = pool.submit(group.run, f"{TXBENCH} --modes direct --clients 1 --seconds 5")
        until(lambda: load.done() or int(sql("SELECT count(*) FROM updates")) > 2)
        stop(leader, "txcoordd", "KILL")
        count = int(sql("SELECT count(*) FROM updates"))
        load.result()
    assert int(sql("SELECT count(*) FROM updates")) > count + 2, "the load ended before the failover did"
    pause = sql("SELECT extract(epoch FROM max(gap)) "
                "FROM (SELECT at - lag(at) OVER (ORDER BY at) AS gap FROM updates) AS gaps")
    sql("DROP TABLE updates; DROP FUNCTION record_update CASCADE")
    return 1000 * float(pause)


def test_cost(new_hosts, capsys):
    def show(line):
        with capsys.disabled():
            print(line, flush=True)

    runs = {False: [], True: []}
    rounds = int(os.environ["ROUNDS"])
    for number in range(rounds):
        show(f"round {number + 1} of {rounds}")
        for has_tls in (False, True) if number % 2 else (True, False):
            group = Group(new_hosts(*MACHINES), has_tls)
            runs[has_tls].append({**measure_speed(group), "failover, pause ms": measure_failover_ms(group)})
            for host in group.hosts:
                host.destroy()
    show(f"{'medians':26}{'plain':>10}{'TLS':>10}  TLS : plain (range)")
    for name in runs[True][0]:
        plain, tls = ([run[name] for run in runs[has_tls]] for has_tls in (False, True))
        ratios = [a / b for a, b in zip(tls, plain)]
        show(f"{name:26}{median(plain):10.2f}{median(tls):10.2f}  "
             f"{median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})")
