/* session: checks the server, the settings and the privileges of a new MariaDB session; see driver.h.
 *
 * All checks go to the server in one request. If one fails, the connection is closed with the remedy as its
 * reason. Otherwise the connection joins the pool.
 *
 * The agent checks its privileges by trying statements that need them. None of the statements touches a row.
 * The server checks privileges before it takes locks, so a statement that gives up on a lock has passed.
 *
 * A session may begin with restrictions: settings such as sql_safe_updates, which can refuse or change the
 * agent's own statements (dialect.h). The agent then lifts them, and sends the checks a second time. */
#include <inttypes.h>
#include <mysqld_error.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/db/identity.h"
#include "libtx/shared/db/mariadb.h"
#include "participant/mariadb/driver.h"

/* The checks of a new session, in the order in which they are sent. */
enum session_statement {
    SESSION_IN_SETTINGS,
    SESSION_IN_FACTS,
    SESSION_IN_UPTIME,
    SESSION_IN_RECEIPT,
    SESSION_IN_ROLE,
    SESSION_IN_INSERT,
    SESSION_IN_DELETE,
    SESSION_IN_PROCESS,
    SESSION_IN_RECOVER,
    SESSION_IN_WRITES,
    SESSION_STATEMENTS
};

_Static_assert(SESSION_STATEMENTS <= (int)RM_MARIADB_RESULTS, "sent at once");

struct session_check {
    const char *sql, *remedy;
};

static struct session_check session_get_check(const struct rm_mariadb_dialect *d, enum session_statement i)
{
    const struct session_check checks[SESSION_STATEMENTS] = {
        [SESSION_IN_SETTINGS] = {RM_MARIADB_SESSION_SQL, "the agent's session settings are refused"},
        [SESSION_IN_FACTS] = {d->facts_sql, "the server's settings cannot be read"},
        [SESSION_IN_UPTIME] = {"SHOW GLOBAL STATUS LIKE 'Uptime'", "the server's uptime cannot be read"},
        [SESSION_IN_RECEIPT] = {RM_MARIADB_NO_WAIT("SELECT") "gid, thread, at FROM assent.receipt WHERE FALSE",
                                d->receipt_remedy},
        [SESSION_IN_INSERT] =
            {RM_MARIADB_NO_WAIT("INSERT") "INTO assent.receipt (gid, thread) SELECT '', 0 FROM DUAL WHERE FALSE"
                                          " ON DUPLICATE KEY UPDATE thread = 0",
             d->receipt_remedy},
        [SESSION_IN_DELETE] = {RM_MARIADB_NO_WAIT("DELETE") "FROM assent.receipt WHERE FALSE",
                               d->receipt_remedy},
        [SESSION_IN_PROCESS] = {"SELECT trx_id FROM information_schema.INNODB_TRX LIMIT 1", d->process_remedy},
        [SESSION_IN_RECOVER] = {"XA RECOVER", d->recover_remedy},
        [SESSION_IN_WRITES] = {RM_MARIADB_COUNTERS_SQL, "the session's counters cannot be read"},
        [SESSION_IN_ROLE] = {d->role_sql, d->receipt_remedy},
    };

    return checks[i];
}

/* Returns true if the server's greeting rules it out, and writes the reason to `out`. */
static bool greeting_refusal(struct rm_mariadb_conn *c, char out[TEXT_LIMIT + 1])
{
    const char *version = mysql_get_server_info(c->my);
    const struct mariadb_dialect *wanted = c->rm->dialect->shared, *found = mariadb_dialect_of_version(version);

    out[0] = '\0';
    if (c->rm->settings.tls && mysql_get_ssl_cipher(c->my) == NULL)
        snprintf(out, TEXT_LIMIT + 1, "the server does not offer TLS, which the settings ask for");
    else if (mysql_get_server_version(c->my) < found->oldest_version)
        snprintf(out, TEXT_LIMIT + 1, "the server is %.40s; %s %s or later is needed", version, found->name,
                 found->oldest_text);
    else if (found != wanted)
        snprintf(out, TEXT_LIMIT + 1, "the server is %s %.*s: write the kind %s instead of %s", found->name,
                 (int)strspn(version, "0123456789."), version, found->kind, wanted->kind);
    return out[0] != '\0';
}

void rm_mariadb_note_role_answer(struct rm_mariadb_conn *c, const struct rm_mariadb_reply *reply, unsigned i)
{
    uint64_t now = rm_pool_now(c->base.pool);

    c->is_in_group = rm_mariadb_is_true(reply, i, ROLE_IS_IN_GROUP);
    if (now < c->role_checked_ms + RM_MARIADB_ROLE_MS)
        c->role_checked_ms = now;
}

/* A replica lists its source's prepared branches. MySQL lets any session finish them there, even with
 * super_read_only. The source's branch would stay prepared, and replication would stop when that one ends. */
const char *rm_mariadb_role_refusal(const struct rm_mariadb_reply *reply, unsigned i)
{
    if (rm_mariadb_is_true(reply, i, ROLE_HAS_SOURCE))
        return "the server is a replica: point the resource at its source. To promote it instead, let it apply "
               "its relay log, then run STOP REPLICA and RESET REPLICA ALL";
    return rm_mariadb_is_true(reply, i, ROLE_IS_READ_ONLY) ? RM_MARIADB_READ_ONLY_TEXT : NULL;
}

/* Returns why the server's role or mode rules it out, or NULL. */
static const char *mode_refusal(const struct rm_mariadb_reply *reply)
{
    if (rm_mariadb_is_true(reply, SESSION_IN_FACTS, SERVER_IS_GALERA))
        return "the server is a node of a Galera cluster (wsrep_on), which has no XA: no branch can be "
               "prepared "
               "there";
    if (rm_mariadb_is_true(reply, SESSION_IN_FACTS, SERVER_IS_MULTI_PRIMARY))
        return "the server is in a replication group with several primaries, which do not share a prepared "
               "branch's locks; set group_replication_single_primary_mode to ON";
    if (rm_mariadb_is_true(reply, SESSION_IN_FACTS, SERVER_DOES_NOT_DETACH))
        return "xa_detach_on_prepare is OFF: XA COMMIT can answer OK without committing; set it to ON";
    return rm_mariadb_role_refusal(reply, SESSION_IN_ROLE);
}

/* Returns the first check that has failed, or SESSION_STATEMENTS. */
static unsigned session_find_failure(const struct rm_mariadb_reply *reply)
{
    for (unsigned i = 0; i < reply->n; i++) {
        bool uses_receipts = i == SESSION_IN_RECEIPT || i == SESSION_IN_INSERT || i == SESSION_IN_DELETE;
        unsigned error = reply->results[i].error;

        if (error != 0 && !(uses_receipts && error == MARIADB_LOCK_TIMEOUT))
            return i;
    }
    return SESSION_STATEMENTS;
}

/* Returns true if the agent cannot use this server, and writes the reason to `out`. */
static bool session_refusal(struct rm_mariadb_conn *c, const struct rm_mariadb_reply *reply,
                            char out[TEXT_LIMIT + 1])
{
    unsigned failed = session_find_failure(reply);
    const char *mode = mode_refusal(reply);

    if (greeting_refusal(c, out))
        return true;
    if (mode != NULL)
        snprintf(out, TEXT_LIMIT + 1, "%s", mode);
    else if (failed < SESSION_STATEMENTS)
        snprintf(out, TEXT_LIMIT + 1, "%s (%u: %.120s)", session_get_check(c->rm->dialect, failed).remedy,
                 reply->results[failed].error, reply->results[failed].text);
    else if (!rm_mariadb_is_true(reply, SESSION_IN_FACTS, SERVER_FORCES_LOG))
        snprintf(out, TEXT_LIMIT + 1,
                 "innodb_flush_log_at_trx_commit is %s: prepared branches can be lost; set it to 1",
                 rm_mariadb_value(reply, SESSION_IN_FACTS, SERVER_FLUSH_SETTING));
    else if (!rm_mariadb_is_true(reply, SESSION_IN_FACTS, SERVER_FORCES_BINLOG))
        snprintf(out, TEXT_LIMIT + 1,
                 "the binary log is on and sync_binlog is %s: prepared branches can be lost; set it to "
                 "1" MARIADB_BINLOG_VERSION_TEXT,
                 rm_mariadb_value(reply, SESSION_IN_FACTS, SERVER_SYNC_SETTING));
    else if (!rm_mariadb_counters_read(reply, SESSION_IN_WRITES, &c->before))
        snprintf(out, TEXT_LIMIT + 1, "the session's counters are missing");
    return out[0] != '\0';
}

/* Notes which server the connection has reached. c->stamp must be set, because it shows a restart. */
static void session_note_server(struct rm_mariadb_conn *c, const struct rm_mariadb_reply *reply)
{
    const char *location[MARIADB_LOCATION_COLUMNS];
    char identity[MARIADB_IDENTITY_SIZE] = "", run[MARIADB_IDENTITY_SIZE + 24];

    for (unsigned k = 0; k < MARIADB_LOCATION_COLUMNS; k++)
        location[k] = rm_mariadb_value(reply, SESSION_IN_FACTS, SERVER_LOCATION + k);
    if (location[0] != NULL)
        identity_format_mariadb(location, identity);
    snprintf(c->server, sizeof c->server, "%.*s", RM_MARIADB_SERVER_SIZE - 1, identity);
    snprintf(run, sizeof run, "%" PRIu64 " %s", c->stamp, identity);
    /* Branches belong to the whole server, so the database matters only for statements. */
    c->base.server = server_id_make(run, c->rm->pool.options.only_finishes ? NULL : c->rm->settings.dbname);
}

/* Retires the pool's open connections to the server whose role or mode has ruled out this session. The pool
 * always keeps one idle connection (pool.h), and the resource would count as up while that one is open.
 * Connections with the same stamp lead to the same server, and the same run of it (MARIADB_STAMP). */
static void session_retire_others(struct rm_mariadb_conn *c, const struct rm_mariadb_reply *reply)
{
    uint64_t stamp = strtoull(rm_mariadb_text(reply, SESSION_IN_FACTS, SERVER_STAMP), NULL, 10);

    for (struct rm_conn *other = c->base.pool->conns; other != NULL; other = other->next) {
        if (other->state != RM_CONN_OPENING && ((struct rm_mariadb_conn *)other)->stamp == stamp)
            rm_conn_retire(other);
    }
}

/* Returns whether the session has restrictions. They may also have refused the checks themselves. */
static bool session_is_restricted(const struct rm_mariadb_reply *reply)
{
    return rm_mariadb_is_true(reply, SESSION_IN_ROLE, ROLE_IS_RESTRICTED) ||
           reply->results[SESSION_IN_ROLE].error == ER_TOO_BIG_SELECT ||
           reply->results[SESSION_IN_INSERT].error == ER_CANT_EXECUTE_IN_READ_ONLY_TRANSACTION;
}

static void session_replied(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c,
                            const struct rm_mariadb_reply *reply)
{
    char refusal[TEXT_LIMIT + 1];

    (void)op;
    /* Lift the restrictions and repeat the checks, because the restrictions may have changed their results. */
    if (c->restrictions != RM_MARIADB_LIFTED && session_is_restricted(reply)) {
        c->restrictions = RM_MARIADB_LIFTED;
        rm_mariadb_session_begin(c);
        return;
    }
    if (session_refusal(c, reply, refusal)) {
        if (mode_refusal(reply) != NULL)
            session_retire_others(c, reply);
        rm_conn_lost(&c->base, refusal);
        return;
    }
    c->thread = strtoull(rm_mariadb_value(reply, SESSION_IN_FACTS, SERVER_THREAD), NULL, 10);
    c->stamp = strtoull(rm_mariadb_text(reply, SESSION_IN_FACTS, SERVER_STAMP), NULL, 10);
    snprintf(c->rm->user, sizeof c->rm->user, "%s", rm_mariadb_value(reply, SESSION_IN_FACTS, SERVER_USER));
    c->server_since = strtoull(rm_mariadb_value(reply, SESSION_IN_FACTS, SERVER_TIME), NULL, 10) -
                      strtoull(rm_mariadb_value(reply, SESSION_IN_UPTIME, 1), NULL, 10);
    rm_mariadb_note_role_answer(c, reply, SESSION_IN_ROLE);
    c->is_before_stale = c->rm->dialect->has_coarse_counters;
    c->gave_up = false;
    session_note_server(c, reply);
    rm_conn_ready(&c->base);
}

void rm_mariadb_session_begin(struct rm_mariadb_conn *c)
{
    const char *sql[SESSION_STATEMENTS];

    for (unsigned i = 0; i < SESSION_STATEMENTS; i++)
        sql[i] = session_get_check(c->rm->dialect, i).sql;
    if (c->restrictions == RM_MARIADB_LIFTED)
        sql[SESSION_IN_SETTINGS] = c->rm->dialect->lift_sql;
    c->role_checked_ms = rm_pool_now(c->base.pool);
    c->own.replied = session_replied;
    rm_mariadb_send(c, sql, SESSION_STATEMENTS, true);
}
