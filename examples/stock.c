/* stock: sells from an SQLite database, and never oversells. Applications send "take" with an item and a count,
 * as buy.c does. docs/guide/participant.md explains the callbacks.
 *
 *   cc -o stock stock.c $(pkg-config --cflags --libs libtx sqlite3)
 *   stock [tcp://HOST:PORT]
 *
 * It keeps stock.db and stock.journal in the current directory, and runs until SIGINT or SIGTERM.
 */
#include <error.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <libtx_journal.h>
#include <sqlite3.h>

/* `held` has the reservations. It is temporary, because libtx makes them again after a restart. Its column's
 * type and check refuse a count that is not a positive integer. */
static const char schema[] = "PRAGMA busy_timeout = 1000;"
                             "PRAGMA journal_mode = WAL;"
                             "PRAGMA synchronous = FULL;"
                             "CREATE TABLE IF NOT EXISTS stock (item TEXT PRIMARY KEY, n INT CHECK (n >= 0));"
                             "CREATE TABLE IF NOT EXISTS applied (id INTEGER PRIMARY KEY, position TEXT);"
                             "CREATE TEMP TABLE held (item TEXT, n INT CHECK (n > 0)) STRICT";

/* Helpers. A function that returns an int returns 0, or -1 with the reason in `e`. */

static int fail(struct tx_error *e, const char *reason)
{
    snprintf(e->msg, sizeof e->msg, "%s", reason);
    return -1;
}

/* Binds a value to each parameter, and runs the statement up to its first row. */
static int step(sqlite3_stmt *statement, const char *const *values, bool *has_row, struct tx_error *e)
{
    sqlite3 *db = sqlite3_db_handle(statement);
    int rc;

    for (int i = 0; values != NULL && i < sqlite3_bind_parameter_count(statement); i++) {
        if (sqlite3_bind_text(statement, i + 1, values[i], -1, SQLITE_STATIC) != SQLITE_OK)
            return fail(e, sqlite3_errmsg(db));
    }
    rc = sqlite3_step(statement);
    if (rc != SQLITE_ROW && rc != SQLITE_DONE)
        return fail(e, sqlite3_errmsg(db));
    *has_row = rc == SQLITE_ROW;
    return 0;
}

static int query(sqlite3 *db, const char *sql, const char *const *values, bool *has_row, struct tx_error *e)
{
    sqlite3_stmt *statement;
    int rc;

    if (sqlite3_prepare_v2(db, sql, -1, &statement, NULL) != SQLITE_OK)
        return fail(e, sqlite3_errmsg(db));
    rc = step(statement, values, has_row, e);
    sqlite3_finalize(statement);
    return rc;
}

static int execute(sqlite3 *db, const char *sql, const char *const *values, struct tx_error *e)
{
    bool has_row;

    return query(db, sql, values, &has_row, e);
}

/* The callbacks. libtx makes one at a time, so they can share the connection. */

/* Holds the pieces that a transaction wants, unless they are sold or held by others. */
static int reserve(void *db, const struct tx_change *change, struct tx_error *e)
{
    const char *enough = "SELECT 1 FROM stock WHERE item = ?1"
                         " AND n - ?2 >= (SELECT total(n) FROM held WHERE item = ?1)";
    bool has_enough = false;

    if (strcmp(change->statement, "take") != 0 || change->n_values != 2)
        return fail(e, "usage: take ITEM COUNT");
    if (query(db, enough, change->values, &has_enough, e) != 0)
        return -1;
    if (!has_enough && !change->is_recovered)
        return fail(e, "out of stock");
    return execute(db, "INSERT INTO held VALUES (?1, ?2)", change->values, e);
}

/* Removes one reservation. Several transactions may hold equal ones. */
static void release(void *db, const struct tx_change *change)
{
    const char *sql = "DELETE FROM held WHERE rowid = (SELECT rowid FROM held WHERE item = ?1 AND n = ?2)";
    struct tx_error e;

    if (execute(db, sql, change->values, &e) != 0)
        error(0, 0, "a reservation stays until the next start: %s", e.msg);
}

static int write_changes(sqlite3 *db, tx_changes *changes, const char *position, struct tx_error *e)
{
    const struct tx_change *change;

    while ((change = tx_changes_next(changes)) != NULL) {
        if (execute(db, "UPDATE stock SET n = n - ?2 WHERE item = ?1", change->values, e) != 0)
            return -1;
        if (sqlite3_changes(db) != 1)
            return fail(e, "the item is not in the table stock");
    }
    return execute(db, "REPLACE INTO applied VALUES (1, ?1)", &position, e);
}

/* Stores the changes and the position in one SQLite transaction. */
static int apply(void *db, tx_changes *changes, const char *position, struct tx_error *e)
{
    int rc = execute(db, "BEGIN", NULL, e);

    if (rc == 0)
        rc = write_changes(db, changes, position, e);
    if (rc == 0)
        rc = execute(db, "COMMIT", NULL, e);
    if (rc != 0)
        sqlite3_exec(db, "ROLLBACK", NULL, NULL, NULL); /* SQLite may have rolled back already */
    return rc;
}

static int copy_position(sqlite3_stmt *statement, char *position, struct tx_error *e)
{
    const unsigned char *text = sqlite3_column_text(statement, 0);

    if (text == NULL)
        return fail(e, "the table applied has a row without a position");
    snprintf(position, TX_POSITION_SIZE, "%s", (const char *)text);
    return 0;
}

/* Reads the position of the last apply(). A new store has none. */
static int get_position(void *db, char *position, struct tx_error *e)
{
    sqlite3_stmt *statement;
    bool has_row = false;
    int rc;

    position[0] = '\0';
    if (sqlite3_prepare_v2(db, "SELECT position FROM applied", -1, &statement, NULL) != SQLITE_OK)
        return fail(e, sqlite3_errmsg(db));
    rc = step(statement, NULL, &has_row, e);
    if (has_row)
        rc = copy_position(statement, position, e);
    sqlite3_finalize(statement);
    return rc;
}

/* The service */

static sqlite3 *open_database(void)
{
    sqlite3 *db;

    if (sqlite3_open("stock.db", &db) != SQLITE_OK)
        error(EXIT_FAILURE, 0, "stock.db: %s", sqlite3_errmsg(db));
    if (sqlite3_exec(db, schema, NULL, NULL, NULL) != SQLITE_OK)
        error(EXIT_FAILURE, 0, "stock.db: %s", sqlite3_errmsg(db));
    return db;
}

/* Recovers from the journal, and then serves the resource "stock" on a thread of libtx. */
static tx_journal *open_journal(sqlite3 *db, const char *address)
{
    const struct tx_participant_options options = {.resource = "stock", .listen = address};
    const struct tx_store store = {
        .journal = "stock.journal",
        .arg = db,
        .reserve = reserve,
        .release = release,
        .apply = apply,
        .get_position = get_position,
    };
    tx_journal *journal;
    struct tx_error e;

    if (tx_journal_open(&journal, &options, &store, sizeof store, &e) != TX_OK)
        error(EXIT_FAILURE, 0, "%s", e.msg);
    return journal;
}

int main(int argc, char **argv)
{
    const char *address = argc > 1 ? argv[1] : "tcp://127.0.0.1:7500";
    tx_journal *journal;
    sqlite3 *db;
    sigset_t stop;
    int received;

    /* Block the signals first, so that an early one waits for sigwait(). */
    sigemptyset(&stop);
    sigaddset(&stop, SIGINT);
    sigaddset(&stop, SIGTERM);
    sigprocmask(SIG_BLOCK, &stop, NULL);

    db = open_database();
    journal = open_journal(db, address);
    sigwait(&stop, &received);
    tx_journal_close(journal); /* first, because it calls release() */
    sqlite3_close(db);
    return EXIT_SUCCESS;
}
