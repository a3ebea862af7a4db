/* stock: sells from SQLite, and never oversells. Applications send "take" with an item and a count. */
#include <error.h>
#include <libtx_journal.h>
#include <sqlite3.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

static sqlite3 *db;
static char found[TX_POSITION_SIZE]; /* the last statement's result, or "" */

static int sql(const char *text, const char *const *values, struct tx_error *e)
{
    sqlite3_stmt *s;
    int rc = sqlite3_prepare_v2(db, text, -1, &s, NULL);
    for (int i = 0; !rc && values && i < sqlite3_bind_parameter_count(s); i++)
        rc = sqlite3_bind_text(s, i + 1, values[i], -1, SQLITE_STATIC);
    int has_row = !rc && sqlite3_step(s) == SQLITE_ROW;
    snprintf(found, sizeof found, "%s", has_row ? (const char *)sqlite3_column_text(s, 0) : "");
    return sqlite3_finalize(s) || rc ? snprintf(e->msg, sizeof e->msg, "%s", sqlite3_errmsg(db)) : 0;
}

static int reserve(void *arg, const struct tx_change *c, struct tx_error *e)
{
    if (strcmp(c->statement, "take") != 0 || c->n_values != 2)
        return snprintf(e->msg, sizeof e->msg, "usage: take ITEM COUNT"); /* not 0: refused */
    if (sql("SELECT 1 FROM stock WHERE item = ?1 AND n - ?2 >= (SELECT total(n) FROM held WHERE item = ?1)",
            c->values, e))
        return 1;
    if (!*found && !c->is_recovered)
        return snprintf(e->msg, sizeof e->msg, "out of stock");
    return sql("INSERT INTO held VALUES (?1, ?2)", c->values, e);
}

static void release(void *arg, const struct tx_change *c)
{
    struct tx_error e;
    sql("DELETE FROM held WHERE rowid = (SELECT rowid FROM held WHERE item = ?1 AND n = ?2)", c->values, &e);
}

static int apply(void *arg, tx_changes *changes, const char *position, struct tx_error *e)
{
    int rc = sql("BEGIN", NULL, e) || sql("REPLACE INTO applied VALUES (1, ?1)", &position, e);
    for (const struct tx_change *c; !rc && (c = tx_changes_next(changes));)
        rc = sql("UPDATE stock SET n = n - ?2 WHERE item = ?1", c->values, e);
    if (rc || (rc = sql("COMMIT", NULL, e)))
        sqlite3_exec(db, "ROLLBACK", NULL, NULL, NULL);
    return rc;
}

static int get_position(void *arg, char *position, struct tx_error *e)
{
    int rc = sql("SELECT position FROM applied", NULL, e);
    strcpy(position, found);
    return rc;
}

int main(int argc, char **argv)
{
    const char *schema = "PRAGMA busy_timeout = 1000; PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL;"
                         "CREATE TABLE IF NOT EXISTS stock (item TEXT PRIMARY KEY, n INT CHECK (n >= 0));"
                         "CREATE TABLE IF NOT EXISTS applied (id INTEGER PRIMARY KEY, position TEXT);"
                         "CREATE TEMP TABLE held (item TEXT, n INT CHECK (n > 0)) STRICT";
    struct tx_participant_options options = {.resource = "stock", .listen = "tcp://127.0.0.1:7500"};
    struct tx_store store = {"stock.journal", .reserve = reserve, .release = release, .apply = apply,
                             .get_position = get_position};
    struct tx_error e;
    tx_journal *journal;
    options.listen = argc > 1 ? argv[1] : options.listen;
    if (sqlite3_open("stock.db", &db) || sqlite3_exec(db, schema, NULL, NULL, NULL))
        error(1, 0, "stock.db: %s", sqlite3_errmsg(db));
    if (tx_journal_open(&journal, &options, &store, sizeof store, &e))
        error(1, 0, "%s", e.msg);
    pause();
}
