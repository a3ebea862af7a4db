/* rm_mariadb_session: what the agent asks a new MariaDB session before it uses it, and why a server may be
 * unsuitable; see rm_mariadb_impl.h.
 *
 * The agent checks its privileges by trying statements that need them. None of the statements touches a row.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/db/mariadb_server.h"
#include "participant/mariadb/rm_mariadb_impl.h"

#define RECEIPT_REMEDY "run sql/setup-mariadb.sql"

/* The checks of a new session, in the order in which they are sent. */
enum session_statement {
    SESSION_IN_SETTINGS,
    SESSION_IN_FACTS,
    SESSION_IN_UPTIME,
    SESSION_IN_RECEIPT,
    SESSION_IN_INSERT,
    SESSION_IN_DELETE,
    SESSION_IN_PROCESS,
    SESSION_IN_RECOVER,
    SESSION_IN_WRITES
};

/* The columns of SESSION_IN_FACTS. */
enum {
    SERVER_THREAD,
    SERVER_USER,
    SERVER_TIME,
    SERVER_FLUSH_SETTING,
    SERVER_FORCES_LOG,
    SERVER_SYNC_SETTING,
    SERVER_FORCES_BINLOG,
    SERVER_IS_GALERA,
    SERVER_STAMP
};

static const struct {
    const char *sql, *remedy;
} session_statements[] = {
    [SESSION_IN_SETTINGS] = {MARIA_SESSION_SQL, "the agent's session settings are refused"},
    [SESSION_IN_FACTS] = {"SELECT CONNECTION_ID(), SUBSTRING_INDEX(USER(), '@', 1), UNIX_TIMESTAMP(),"
                          " @@innodb_flush_log_at_trx_commit, " MARIADB_FORCES_LOG
                          ", @@sync_binlog, " MARIADB_FORCES_BINLOG
                          ", (SELECT VARIABLE_VALUE = 'ON' FROM information_schema.GLOBAL_VARIABLES"
                          " WHERE VARIABLE_NAME = 'WSREP_ON'), " MARIADB_STAMP,
                          "the server's settings cannot be read"},
    [SESSION_IN_UPTIME] = {"SHOW GLOBAL STATUS LIKE 'Uptime'", "the server's uptime cannot be read"},
    [SESSION_IN_RECEIPT] = {"SELECT gid, thread, at FROM assent.receipt WHERE FALSE", RECEIPT_REMEDY},
    [SESSION_IN_INSERT] = {"INSERT INTO assent.receipt (gid, thread) SELECT '', 0 FROM DUAL WHERE FALSE"
                           " ON DUPLICATE KEY UPDATE thread = 0",
                           RECEIPT_REMEDY},
    [SESSION_IN_DELETE] = {"DELETE FROM assent.receipt WHERE FALSE", RECEIPT_REMEDY},
    [SESSION_IN_PROCESS] = {"SELECT trx_id FROM information_schema.INNODB_TRX LIMIT 1",
                            "GRANT PROCESS ON *.* TO the agent's user, as sql/setup-mariadb.sql does"},
    [SESSION_IN_RECOVER] = {"XA RECOVER", "the agent's user may not see what is prepared"},
    [SESSION_IN_WRITES] = {MARIA_COUNTERS_SQL, "the session's counters cannot be read"},
};

enum { SESSION_STATEMENTS = sizeof session_statements / sizeof *session_statements };
_Static_assert(SESSION_STATEMENTS <= (int)MARIA_RESULTS, "sent at once");

/* Returns true if the agent cannot use this server, and writes the reason to `out`. */
static bool maria_session_refusal(struct maria_conn *c, const struct maria_reply *reply,
                                  char out[TEXT_LIMIT + 1])
{
    const struct maria_result *failed = rm_mariadb_failure(reply);

    out[0] = '\0';
    if (c->rm->settings.tls && mysql_get_ssl_cipher(c->my) == NULL)
        snprintf(out, TEXT_LIMIT + 1, "the server does not offer TLS, which the settings ask for");
    else if (!mariadb_connection(c->my) || mysql_get_server_version(c->my) < (unsigned long)MARIA_VERSION_MIN)
        snprintf(out, TEXT_LIMIT + 1, "the server is %.40s; MariaDB 10.6 or later is needed",
                 mysql_get_server_info(c->my));
    else if (failed != NULL)
        snprintf(out, TEXT_LIMIT + 1, "%s (%u: %.120s)", session_statements[reply->n - 1].remedy, failed->error,
                 failed->text);
    else if (rm_mariadb_is_true(reply, SESSION_IN_FACTS, SERVER_IS_GALERA))
        snprintf(
            out, TEXT_LIMIT + 1,
            "the server is a node of a Galera cluster (wsrep_on), which has no XA: no branch can be prepared "
            "there");
    else if (!rm_mariadb_is_true(reply, SESSION_IN_FACTS, SERVER_FORCES_LOG))
        snprintf(out, TEXT_LIMIT + 1,
                 "innodb_flush_log_at_trx_commit is %s: prepared branches can be lost; set it to 1",
                 rm_mariadb_value(reply, SESSION_IN_FACTS, SERVER_FLUSH_SETTING));
    else if (!rm_mariadb_is_true(reply, SESSION_IN_FACTS, SERVER_FORCES_BINLOG))
        snprintf(out, TEXT_LIMIT + 1,
                 "the binary log is on and sync_binlog is %s: prepared branches can be lost; set it to 1",
                 rm_mariadb_value(reply, SESSION_IN_FACTS, SERVER_SYNC_SETTING));
    else if (!rm_mariadb_counters(reply, SESSION_IN_WRITES, &c->before))
        snprintf(out, TEXT_LIMIT + 1, "the session's counters are missing");
    return out[0] != '\0';
}

static void maria_session_replied(struct maria_job *job, struct maria_conn *c, const struct maria_reply *reply)
{
    char refusal[TEXT_LIMIT + 1];

    (void)job;
    if (maria_session_refusal(c, reply, refusal)) {
        rm_conn_lost(&c->base, refusal);
        return;
    }
    c->thread = strtoull(rm_mariadb_value(reply, SESSION_IN_FACTS, SERVER_THREAD), NULL, 10);
    c->stamp = strtoull(rm_mariadb_text(reply, SESSION_IN_FACTS, SERVER_STAMP), NULL, 10);
    snprintf(c->rm->user, sizeof c->rm->user, "%s", rm_mariadb_value(reply, SESSION_IN_FACTS, SERVER_USER));
    c->server_since = strtoull(rm_mariadb_value(reply, SESSION_IN_FACTS, SERVER_TIME), NULL, 10) -
                      strtoull(rm_mariadb_value(reply, SESSION_IN_UPTIME, 1), NULL, 10);
    rm_conn_ready(&c->base);
}

bool rm_mariadb_counters(const struct maria_reply *reply, unsigned i, struct maria_counters *n)
{
    MYSQL_RES *rows = i < reply->n ? reply->results[i].rows : NULL;
    MYSQL_ROW row;
    unsigned counters = 0;

    *n = (struct maria_counters){0};
    while (rows != NULL && (row = mysql_fetch_row(rows)) != NULL) {
        *(strcmp(row[0], "Com_xa_end") == 0 ? &n->xa_ends : &n->writes) += strtoull(row[1], NULL, 10);
        counters++;
    }
    return counters == 4;
}

void rm_mariadb_session_begin(struct maria_conn *c)
{
    const char *sql[SESSION_STATEMENTS];

    for (unsigned i = 0; i < SESSION_STATEMENTS; i++)
        sql[i] = session_statements[i].sql;
    c->own.replied = maria_session_replied;
    rm_mariadb_send(c, sql, SESSION_STATEMENTS, false);
}
