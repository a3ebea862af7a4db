/* preparing_stock: keeps its branches in SQLite, with one forced write for a prepare and one for a commit. It
 * starts only on a new database, and exits after any error. */
#include "tests/bench/preparing_stock.h"

#include <error.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "libtx/libtx_participant.h"

static int count_row(void *rows, int n, char **values, char **names)
{
    (void)n, (void)values, (void)names;
    ++*(int *)rows;
    return 0;
}

/* Returns the number of rows. */
static int sql(sqlite3 *db, const char *format, ...)
{
    va_list args;
    int rows = 0;
    char *text;

    va_start(args, format);
    text = sqlite3_vmprintf(format, args);
    va_end(args);
    if (text == NULL || sqlite3_exec(db, text, count_row, &rows, NULL) != SQLITE_OK)
        error(1, 0, "%s: %s", format, sqlite3_errmsg(db));
    sqlite3_free(text);
    return rows;
}

static int is_committed(sqlite3 *db, const char *branch)
{
    return sql(db, "SELECT 1 FROM committed WHERE branch = %Q", branch);
}

static int exec(void *db, const char *branch, const char *statement, int n, const char *const *v, char *result,
                size_t size)
{
    if (n == 2 && !is_committed(db, branch) &&
        sql(db, "SELECT 1 FROM stock WHERE item = %Q AND n - %Q >= (SELECT total(n) FROM held WHERE item = %Q)",
            v[0], v[1], v[0]))
        return sql(db, "INSERT INTO held VALUES (%Q, %Q, %Q)", branch, v[0], v[1]);
    snprintf(result, size, "cannot %s", statement);
    return TX_ESTATEMENT;
}

static int prepare(void *db, const char *branch)
{
    sql(db, "REPLACE INTO prepared SELECT branch, item, sum(n) FROM held WHERE branch = %Q GROUP BY item",
        branch);
    return sqlite3_changes(db) > 0 || is_committed(db, branch) ? TX_OK : TX_EROLLBACK;
}

static void forget(sqlite3 *db, const char *branch)
{
    sql(db, "DELETE FROM prepared WHERE branch = %Q; DELETE FROM held WHERE branch = %Q", branch, branch);
}

static int commit(void *db, const char *branch)
{
    sql(db,
        "BEGIN; UPDATE stock SET n = stock.n - p.n FROM prepared p WHERE p.item = stock.item AND branch = %Q",
        branch);
    if (sqlite3_changes(db) > 0) {
        sql(db, "INSERT INTO committed VALUES (%Q)", branch);
        forget(db, branch);
    }
    sql(db, "COMMIT");
    return is_committed(db, branch) ? TX_OK : TX_ENOTFOUND;
}

static int rollback(void *db, const char *branch)
{
    forget(db, branch);
    return is_committed(db, branch) ? TX_EHEURISTIC : TX_OK;
}

static int list_in_doubt(void *db, void (*found)(void *list, const char *branch, uint64_t age_ms), void *list)
{
    sqlite3_stmt *s;

    if (sqlite3_prepare_v2(db, "SELECT DISTINCT branch FROM prepared", -1, &s, NULL) != SQLITE_OK)
        return TX_EIO;
    while (sqlite3_step(s) == SQLITE_ROW)
        found(list, (const char *)sqlite3_column_text(s, 0), 0);
    return sqlite3_finalize(s) == SQLITE_OK ? TX_OK : TX_EIO;
}

int preparing_stock_main(int argc, char **argv)
{
    struct tx_error e;
    tx_participant *p;
    sqlite3 *db;

    if (argc != 3 || sqlite3_open("preparing.db", &db) != SQLITE_OK)
        return 2;
    sql(db, "PRAGMA busy_timeout = 1000; PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL;"
            "CREATE TABLE stock (item TEXT PRIMARY KEY, n INT CHECK (n >= 0));"
            "CREATE TABLE prepared (branch TEXT, item TEXT, n INT, PRIMARY KEY (branch, item)) WITHOUT ROWID;"
            "CREATE TABLE committed (branch TEXT PRIMARY KEY) WITHOUT ROWID;"
            "CREATE TEMP TABLE held (branch TEXT, item TEXT, n INT CHECK (n > 0)) STRICT;"
            "INSERT INTO stock VALUES ('bolt', 1 << 62)");
    if (tx_participant_open(
            &p,
            &(struct tx_participant_options){.resource = "preparing", .listen = argv[1], .identity = argv[2]},
            &(struct tx_participant_callbacks){db, prepare, commit, rollback, list_in_doubt, exec},
            &e) != TX_OK ||
        tx_participant_start(p, &e) != TX_OK)
        error(1, 0, "%s", e.msg);
    return pause();
}
