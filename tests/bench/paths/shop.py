"""A wholesaler on two servers: its tables, and the scripts of transactions that workers replay.

The workload `mix` is modelled on TPC-C's five transactions. Each client has a warehouse, and the warehouses
alternate between the servers. All changes are relative, so a script can run again and again. The SQL suits
PostgreSQL and MariaDB.
"""

import collections
import dataclasses
import itertools
import random
from collections.abc import Callable, Iterable, Iterator

DISTRICTS = range(1, 11)  # of each warehouse
CUSTOMERS = range(1, 101)  # of each district
ITEMS = range(1, 5001)
ORDERS = range(1, 21)  # of each district at the start; the first half is delivered
LONG_LINES = 60
# The items' descriptions contain keywords of SQL and a semicolon, because these can slow the bindings' scans.
WORDS = ("a steel lock for the garden gate; fits either end, with two keys and a spare bolt. easy to start "
         "or release by hand in cold weather").split()

TABLES = {
    "items": "id int PRIMARY KEY, price int, description varchar(250)",
    "warehouses": "id int PRIMARY KEY, name varchar(20), tax int, income bigint",
    "districts": "warehouse int, id int, income bigint, next_order int, next_delivery int, "
                 "PRIMARY KEY (warehouse, id)",
    "customers": "warehouse int, district int, id int, name varchar(20), balance bigint, payments int, "
                 "deliveries int, last_order int, PRIMARY KEY (warehouse, district, id)",
    "stock": "warehouse int, item int, quantity int, sold bigint, PRIMARY KEY (warehouse, item)",
    "orders": "warehouse int, district int, id int, customer int, carrier int, "
              "PRIMARY KEY (warehouse, district, id)",
    "order_lines": "warehouse int, district int, order_id int, line int, item int, amount int, delivered int, "
                   "PRIMARY KEY (warehouse, district, order_id, line)",
    "payments": "warehouse int, district int, customer int, amount int",
    "offers": "warehouse int, item int, price int, description varchar(250)",
}
# The books: each total of a server, and its query.
TOTALS = {
    "income": "SELECT sum(income) FROM warehouses",
    "orders": "SELECT sum(next_order) FROM districts",
    "payments": "SELECT sum(payments) FROM customers",
    "deliveries": "SELECT sum(deliveries) FROM customers",
    "sold": "SELECT sum(sold) FROM stock",
    "offers": "SELECT count(*) FROM offers",
}

type Totals = collections.Counter[tuple[int, str]]  # by server and name


def find_server(warehouse: int) -> int:
    return (warehouse - 1) % 2


def describe_item(dice: random.Random) -> str:
    return " ".join(dice.choices(WORDS, k=38))[:250]


def write_insert(table: str, rows: Iterable[tuple[int | str, ...]]) -> str:
    return f"INSERT INTO {table} VALUES {', '.join(map(repr, rows))}"


def list_setup(server: int, n_warehouses: int) -> list[str]:
    """Return the statements that create and fill a server's tables."""
    dice = random.Random(server)
    warehouses = [w for w in range(1, n_warehouses + 1) if find_server(w) == server]
    districts = list(itertools.product(warehouses, DISTRICTS))
    orders = [(w, d, order) for w, d in districts for order in ORDERS]
    rows: dict[str, Iterable[tuple[int | str, ...]]] = {
        "items": ((item, dice.randint(1, 100), describe_item(dice)) for item in ITEMS),
        "warehouses": ((w, f"warehouse {w}", dice.randint(0, 20), 0) for w in warehouses),
        "districts": ((w, d, 0, ORDERS.stop, ORDERS.stop // 2 + 1) for w, d in districts),
        "customers": ((w, d, c, f"name {c % 30}", 0, 0, 0, 1) for w, d in districts for c in CUSTOMERS),
        "stock": ((w, item, dice.randint(10, 100), 0) for w in warehouses for item in ITEMS),
        "orders": ((*order, dice.choice(CUSTOMERS), 0) for order in orders),
        "order_lines": ((*order, line, dice.choice(ITEMS), 1, 0) for order in orders for line in range(10)),
    }
    return [*(f"CREATE TABLE {table} ({columns})" for table, columns in TABLES.items()),
            *itertools.starmap(write_insert, rows.items())]


@dataclasses.dataclass
class Transaction:
    """It reads before it writes, so that only FOR UPDATE makes a binding order its commit.

    Each method adds the statements of one kind of transaction.
    """

    dice: random.Random
    home: int  # a warehouse
    other: int  # a warehouse on the other server, or `home` if the transaction does not span both
    district: int
    reads: list[tuple[int, str]] = dataclasses.field(default_factory=list)  # with their servers
    writes: list[tuple[int, str]] = dataclasses.field(default_factory=list)
    changes: Totals = dataclasses.field(default_factory=collections.Counter)

    def read(self, warehouse: int, sql: str) -> None:
        self.reads.append((find_server(warehouse), sql))

    def write(self, warehouse: int, sql: str, **changes: int) -> None:
        self.writes.append((find_server(warehouse), sql))
        self.changes.update({(find_server(warehouse), name): n for name, n in changes.items()})

    def read_warehouse(self) -> None:
        self.read(self.home, f"SELECT name, tax FROM warehouses WHERE id = {self.home} FOR UPDATE")

    def earn(self, warehouse: int, amount: int) -> None:
        self.write(warehouse, f"UPDATE warehouses SET income = income + {amount} WHERE id = {warehouse}",
                   income=amount)

    def pay(self, warehouse: int, customer: int, amount: int) -> None:
        self.write(warehouse, f"UPDATE customers SET balance = balance - {amount}, payments = payments + 1 "
                              f"WHERE warehouse = {warehouse} AND district = {self.district} "
                              f"AND id = {customer}", payments=1)

    def ask_district(self, column: str, district: int) -> str:
        return f"(SELECT {column} FROM districts WHERE warehouse = {self.home} AND id = {district})"

    def new_order(self, n_lines: int = 0) -> None:
        w, d, c = self.home, self.district, self.dice.choice(CUSTOMERS)
        order, customer = self.ask_district("next_order", d), f"warehouse = {w} AND district = {d} AND id = {c}"
        items = self.dice.sample(ITEMS, n_lines or self.dice.randint(5, 15))
        suppliers = itertools.cycle([self.other, w, w, w])
        self.read_warehouse()
        self.read(w, f"SELECT name, balance FROM customers WHERE {customer}")
        self.read(w, f"SELECT next_order FROM districts WHERE warehouse = {w} AND id = {d}")
        self.write(w, f"INSERT INTO orders VALUES ({w}, {d}, {order}, {c}, 0)")
        # Sort the stock's rows, so that no two clients deadlock.
        for line, (supplier, item) in enumerate(sorted(zip(suppliers, items))):
            n, stock = self.dice.randint(1, 10), f"warehouse = {supplier} AND item = {item}"
            self.read(w, f"SELECT price, description FROM items WHERE id = {item}")
            self.read(supplier, f"SELECT quantity FROM stock WHERE {stock}")
            self.write(supplier, f"UPDATE stock SET quantity = 10 + mod(quantity + {81 - n}, 91), "
                                 f"sold = sold + {n} WHERE {stock}", sold=n)
            self.write(w, f"INSERT INTO order_lines VALUES ({w}, {d}, {order}, {line}, {item}, {n}, 0)")
        self.write(w, f"UPDATE customers SET last_order = {order} WHERE {customer}")
        self.write(w, f"UPDATE districts SET next_order = next_order + 1 WHERE warehouse = {w} AND id = {d}",
                   orders=1)

    def payment(self) -> None:
        w, d, c, amount = self.home, self.district, self.dice.choice(CUSTOMERS), self.dice.randint(1, 5000)
        self.read_warehouse()
        self.read(self.other, f"SELECT id, balance FROM customers WHERE warehouse = {self.other} "
                              f"AND district = {d} AND name = 'name {c % 30}' ORDER BY id")
        self.earn(w, amount)
        self.write(w, f"UPDATE districts SET income = income + {amount} WHERE warehouse = {w} AND id = {d}")
        self.pay(self.other, c, amount)
        self.write(w, f"INSERT INTO payments VALUES ({w}, {d}, {c}, {amount})")

    def order_status(self) -> None:
        place = f"warehouse = {self.home} AND district = {self.district}"
        customer = f"FROM customers WHERE {place} AND id = {self.dice.choice(CUSTOMERS)}"
        order = f"(SELECT last_order {customer})"
        self.read(self.home, f"SELECT name, balance {customer}")
        self.read(self.home, f"SELECT carrier FROM orders WHERE {place} AND id = {order}")
        self.read(self.home, f"SELECT item, amount FROM order_lines WHERE {place} AND order_id = {order}")

    def delivery(self) -> None:
        w = self.home
        for d in DISTRICTS:
            order, place = self.ask_district("next_delivery", d), f"warehouse = {w} AND district = {d}"
            head, lines = f"WHERE {place} AND id = {order}", f"WHERE {place} AND order_id = {order}"
            self.read(w, f"SELECT customer FROM orders {head}")
            self.write(w, f"UPDATE orders SET carrier = {self.dice.randint(1, 10)} {head}")
            self.write(w, f"UPDATE order_lines SET delivered = 1 {lines}")
            self.write(w, f"UPDATE customers SET deliveries = deliveries + 1, balance = balance + "
                          f"(SELECT sum(amount) FROM order_lines {lines}) WHERE {place} "
                          f"AND id = (SELECT customer FROM orders {head})", deliveries=1)
            self.write(w, "UPDATE districts SET next_delivery = next_delivery + 1 "
                          f"WHERE warehouse = {w} AND id = {d}")

    def stock_level(self) -> None:
        w, d = self.home, self.district
        self.read(w, f"SELECT count(DISTINCT item) FROM order_lines WHERE warehouse = {w} AND district = {d} "
                     f"AND order_id >= {self.ask_district('next_order - 20', d)} "
                     f"AND (SELECT quantity FROM stock WHERE warehouse = {w} AND item = order_lines.item) "
                     f"< {self.dice.randint(10, 20)}")

    def long_order(self) -> None:
        self.new_order(LONG_LINES)

    def transfer(self) -> None:
        self.read_warehouse()
        self.earn(self.home, 1)
        self.pay(self.other, self.dice.choice(CUSTOMERS), 1)

    def offer_catalogue(self) -> None:
        """Read a megabyte of rows, and send a statement of that size to the other server."""
        offers = ((self.home, item, self.dice.randint(1, 100), describe_item(self.dice)) for item in ITEMS)
        self.read_warehouse()
        self.read(self.home, "SELECT id, price, description FROM items")
        self.earn(self.home, 1)
        self.write(self.other, write_insert("offers", offers), offers=len(ITEMS))


@dataclasses.dataclass(frozen=True)
class Workload:
    """A run deals whole decks. A card is a kind of transaction, and whether it spans both servers."""

    deck: list[tuple[Callable[[Transaction], None], bool]]
    decks_alone: int  # of a run with one client; several clients have one each

    def count(self, clients: int) -> int:
        """Return each client's transactions in a run."""
        return len(self.deck) * (self.decks_alone if clients == 1 else 1)

    def deal(self, warehouse: int, n_warehouses: int) -> Iterator[Transaction]:
        """Each district gets one new order from each deck of `mix`, so a delivery always finds one."""
        dice = random.Random(warehouse)
        others = [w for w in range(1, n_warehouses + 1) if find_server(w) != find_server(warehouse)]
        while True:
            cards = list(zip(self.deck, itertools.cycle(DISTRICTS)))
            for (add_statements, spans), district in dice.sample(cards, len(cards)):
                t = Transaction(dice, warehouse, dice.choice(others) if spans else warehouse, district)
                add_statements(t)
                yield t


WORKLOADS = {
    "transfer": Workload([(Transaction.transfer, True)] * 20, 4),
    "mix": Workload([*[(Transaction.new_order, True), (Transaction.new_order, False)] * 5,
                     *[(Transaction.payment, True), (Transaction.payment, False)] * 5,
                     (Transaction.order_status, False), (Transaction.delivery, False),
                     (Transaction.stock_level, False)], 2),
    "long": Workload([(Transaction.long_order, True)], 3),
    "bulk": Workload([(Transaction.offer_catalogue, True)], 2),
}


def format_script(transactions: list[Transaction], locks: bool) -> str:
    """Return the file that worker.py describes. Without `locks`, leave out FOR UPDATE."""
    return "".join("\t".join(f"{server} {sql if locks else sql.removesuffix(' FOR UPDATE')}"
                             for server, sql in t.reads + t.writes) + "\n" for t in transactions)
