/* reconnect: keeps a session's settings as an initial command of its handle, which libmariadb repeats. */
#include "libtx/mariadb/libmariadb/reconnect.h"

#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/mariadb/libmariadb/library.h"
#include "libtx/mariadb/libmariadb/query.h"
#include "libtx/shared/util/err.h"
#include "libtx/shared/util/standard_fds.h"
#include "libtx/txn/run.h"

/* The handle's user data under this key is one of the two values below, or else the checksum of its state. */
#define SAVED_KEY "libtx.saved"
enum { NOT_INSPECTED, UNRESTORABLE };

/* Returns a row if the session has run a kind of statement that can leave state outside of its variables. */
#define HISTORY_SQL                                                                                         \
    "SHOW SESSION STATUS WHERE LEFT(Variable_name, 4) = 'Com_' AND Value <> '0' AND "                       \
    "LEFT(Variable_name, 9) NOT IN ('Com_show_', 'Com_stmt_') AND Variable_name NOT IN ('Com_set_option', " \
    "'Com_change_db', 'Com_admin_commands', 'Com_insert', 'Com_update', 'Com_delete', 'Com_begin', "        \
    "'Com_commit', 'Com_rollback')"

/* Sums up the role, and the variables that the session has set. MySQL hides user variables from ordinary users.
 */
#define CHECKSUM_SQL(rows) \
    "SELECT 2 + BIT_XOR(c) DIV 2 FROM (SELECT CRC32(CURRENT_ROLE()) AS c UNION ALL " rows ") AS s LIMIT 1"
#define MARIADB_VARIABLES                                                                          \
    "SELECT CRC32(CONCAT(VARIABLE_NAME, SESSION_VALUE)) FROM information_schema.SYSTEM_VARIABLES " \
    "WHERE VARIABLE_SCOPE = 'SESSION' AND NOT SESSION_VALUE <=> GLOBAL_VALUE UNION ALL "           \
    "SELECT CRC32(CONCAT(VARIABLE_NAME, VARIABLE_VALUE)) FROM information_schema.USER_VARIABLES"
#define MYSQL_VARIABLES                                                                                     \
    "SELECT CRC32(CONCAT(VARIABLE_NAME, s.VARIABLE_VALUE)) FROM performance_schema.session_variables AS s " \
    "JOIN performance_schema.global_variables AS g USING (VARIABLE_NAME) "                                  \
    "WHERE s.VARIABLE_VALUE <> g.VARIABLE_VALUE AND VARIABLE_NAME <> 'gtid_owned'"

/* Leaves a value that the session has not changed to the new server. */
#define SAVE(name) "', " name " = ', IF(@@" name " = @@global." name ", '@@" name "', QUOTE(@@" name "))"
#define SAVE_SQL(isolation)                                                                            \
    "SELECT CONCAT('SET autocommit = @@autocommit', " SAVE(isolation) ", " SAVE("sql_mode") ", " SAVE( \
        "time_zone") ") LIMIT 1"

static uintptr_t get_saved(MYSQL *conn)
{
    void *saved = NULL;

    (void)mysql_get_optionv(conn, MARIADB_OPT_USERDATA, (void *)SAVED_KEY, &saved);
    return (uintptr_t)saved;
}

static void set_saved(MYSQL *conn, uintptr_t saved)
{
    (void)mysql_optionsv(conn, MARIADB_OPT_USERDATA, (void *)SAVED_KEY, (void *)saved);
}

static uintptr_t read_checksum(MYSQL *conn)
{
    bool is_mariadb = mariadb_dialect_of_version(mysql_get_server_info(conn))->has_compounds;
    struct mariadb_query q;

    mariadb_query_run(&q, conn, NULL,
                      is_mariadb ? CHECKSUM_SQL(MARIADB_VARIABLES) : CHECKSUM_SQL(MYSQL_VARIABLES));
    return q.reply.rows ? strtoul(q.reply.column[0], NULL, 10) : UNRESTORABLE;
}

static bool save_settings(MYSQL *conn, const struct mariadb_dialect *d)
{
    const char *sql = d->has_compounds ? SAVE_SQL("tx_isolation") : SAVE_SQL("transaction_isolation");
    bool is_saved;
    MYSQL_RES *rows;
    MYSQL_ROW row;

    if (mysql_send_query(conn, sql, strlen(sql)) != 0 || mysql_read_query_result(conn) != 0)
        return false;
    rows = mysql_store_result(conn);
    row = rows != NULL ? mysql_fetch_row(rows) : NULL;
    is_saved = row != NULL && row[0] != NULL && mysql_options(conn, MYSQL_INIT_COMMAND, row[0]) == 0;
    mysql_free_result(rows);
    return is_saved;
}

void mariadb_save_session(MYSQL *conn, const struct mariadb_dialect *d)
{
    struct mariadb_query q;

    if (get_saved(conn) != NOT_INSPECTED)
        return;
    mariadb_query_run(&q, conn, NULL, HISTORY_SQL);
    set_saved(conn, q.reply.error == 0 && !q.reply.rows && save_settings(conn, d) ? read_checksum(conn)
                                                                                  : UNRESTORABLE);
}

/* Stands in the place of mysql_info(), which libmariadb clears with every request. */
static char unused_mark[1];

void mariadb_mark_unused(MYSQL *conn)
{
    conn->info = unused_mark;
}

void mariadb_check_unused(MYSQL *conn)
{
    if (conn->info != unused_mark && get_saved(conn) > UNRESTORABLE)
        set_saved(conn, UNRESTORABLE);
}

/* Looks at the socket too, because the handle does not notice mariadb_break() before its next call. */
bool mariadb_is_gone(MYSQL *conn)
{
    struct pollfd fd = {.events = POLLRDHUP};

    if (!mariadb_has_connected(conn))
        return false;
    fd.fd = mysql_get_socket(conn);
    return fd.fd < 0 || poll(&fd, 1, 0) > 0;
}

/* The library reconnects only with MYSQL_OPT_RECONNECT, and outside a transaction. */
static int reopen_handle(MYSQL *conn, struct tx_error *e)
{
    my_bool was_on = 0, on = 1, autocommits = (conn->server_status & SERVER_STATUS_AUTOCOMMIT) != 0, has_failed;

    (void)mysql_get_optionv(conn, MYSQL_OPT_RECONNECT, &was_on);
    (void)mysql_options(conn, MYSQL_OPT_RECONNECT, &on);
    conn->server_status &= ~(unsigned)SERVER_STATUS_IN_TRANS;
    standard_fds_reserve();
    has_failed = mariadb_reconnect(conn);
    (void)mysql_options(conn, MYSQL_OPT_RECONNECT, &was_on);
    if (has_failed || mysql_autocommit(conn, autocommits) != 0)
        return err_set(e, TX_EUNREACHABLE, "cannot connect: %u %s", mysql_errno(conn), mysql_error(conn));
    return TX_OK;
}

/* Keeps the reconnect from dropping the handle's statements, so that it shows when the program has closed them.
 * The caller must end the new session if there are any. */
static int reopen_keeping_statements(MYSQL *conn, struct tx_error *e)
{
    LIST *statements = conn->stmts;
    int rc;

    conn->stmts = NULL;
    rc = reopen_handle(conn, e);
    conn->stmts = statements;
    return rc;
}

/* Returns to the collation of a new connection. A reconnect sends SET NAMES, which takes the server's default
 * instead. The two differ on MySQL. */
static bool restore_collation(MYSQL *conn)
{
    struct mariadb_query q;
    char sql[64];

    snprintf(sql, sizeof sql, "SET collation_connection = %u", conn->charset->nr);
    mariadb_query_run(&q, conn, NULL, sql);
    return q.reply.error == 0;
}

static bool has_saved_state(MYSQL *conn)
{
    return read_checksum(conn) == get_saved(conn) ||
           (restore_collation(conn) && read_checksum(conn) == get_saved(conn));
}

/* Connects even if it must refuse the session, so that a server that is down is reported as such. */
int mariadb_reconnect_handle(MYSQL *conn, bool restores, struct tx_error *e)
{
    const char *why = get_saved(conn) <= UNRESTORABLE ? "its session may have had state that libtx has not seen"
                      : conn->stmts != NULL           ? "a new one would lack its prepared statements"
                                                      : NULL;

    if ((restores ? reopen_keeping_statements(conn, e) : reopen_handle(conn, e)) != TX_OK)
        return TX_EUNREACHABLE;
    if (!restores || (why == NULL && has_saved_state(conn)))
        return TX_OK;
    if (mariadb_is_gone(conn))
        return err_set(e, TX_EUNREACHABLE, "the new connection is lost too");
    /* End the session, so that nobody uses it without its state. */
    mariadb_break_visibly(conn);
    return err_set(e, TX_EREFUSED, RUN_LOST_TEXT,
                   why != NULL ? why : "a new one would lack its role or a variable");
}
