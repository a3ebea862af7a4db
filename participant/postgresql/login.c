/* login: opens one PostgreSQL connection, and checks its session; see driver.h.
 *
 *   look up the host ─▶ connect ─▶ ask for facts about the session ─▶ examine the pooler, if any ─▶ ready
 */
#include "participant/rm/login.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/db/identity.h"
#include "libtx/shared/db/postgresql.h"
#include "participant/postgresql/driver.h"

enum { PG_HOST_SIZE = 256 };

/* Returns why the agent cannot use this server, or NULL if it can. */
static const char *session_refusal(const PGresult *r)
{
    if (PQresultStatus(r) != PGRES_TUPLES_OK || PQntuples(r) != 1)
        return PQresultErrorMessage(r);
    if (strcmp(PQgetvalue(r, 0, 4), "t") == 0)
        return PG_STANDBY_TEXT ": " PG_STANDBY_REMEDY;
    return NULL;
}

static void balancer_replied(struct pg_operation *op, struct pg_conn *c, const struct pg_reply *reply)
{
    const char *mark = rm_pg_value(rm_pg_result(reply, reply->n - 1), 0);

    (void)op;
    if (mark == NULL || strcmp(mark, c->server_mark) != 0) /* libpq's error, if any, replaces this text */
        rm_conn_lost(&c->base, PG_BALANCER_TEXT ": " PG_BALANCER_REMEDY);
    else if (rm_pg_pooler_allows(c))
        rm_pg_conn_ready(c);
}

#define SESSION_SQL                                                                                          \
    PG_OWN_NAMES                                                                                             \
    "SELECT pid, " PG_BACKEND_START_TEXT ", current_user,"                                                   \
    " current_setting('is_superuser') = 'on', pg_is_in_recovery()," PG_XID_INFO_SYSTEM ","                   \
    " CASE WHEN NOT pg_is_in_recovery() THEN %s END, " PG_READS_HISTORY ", " PG_SKIPS_STANDBY                \
    ", " PG_BACKEND_START ", " PG_SERVER_MARK ", current_database(), " PG_HIDES_SETTINGS ", " PG_HAS_STANDBY \
    ", " PG_SERVER_START ", CASE WHEN NOT pg_is_in_recovery() THEN %s END, " PG_HIDES_CATALOG                \
    " FROM pg_stat_activity WHERE pid = pg_backend_pid()"

/* Calls each WAL function that a commit needs, to find out whether the server hides one. */
static void session_ask(struct pg_conn *c)
{
    char sql[sizeof SESSION_SQL + 128];

    snprintf(sql, sizeof sql, SESSION_SQL, c->hides_wal ? "''" : PG_XID_INFO_TIMELINE,
             !c->hides_wal && PQserverVersion(c->pg) < PG_KEEPS_STATISTICS ? "pg_last_wal_replay_lsn()" : "''");
    rm_pg_send(c, sql);
}

static void session_replied(struct pg_operation *op, struct pg_conn *c, const struct pg_reply *reply)
{
    const PGresult *r = rm_pg_result(reply, reply->n - 1);
    const char *refusal = session_refusal(r);
    char run[96];

    (void)op;
    if (!c->hides_wal && pg_may_hide_wal(PQresultErrorField(r, PG_DIAG_SQLSTATE), refusal)) {
        c->hides_wal = true;
        session_ask(c);
        return;
    }
    if (refusal != NULL) {
        rm_conn_lost(&c->base, refusal);
        return;
    }
    c->pid = strtoull(PQgetvalue(r, 0, 0), NULL, 10);
    c->stamp = strtoull(rm_pg_text(r, 9), NULL, 10);
    snprintf(c->backend, sizeof c->backend,
             "pid OPERATOR(pg_catalog.=) %s AND backend_start OPERATOR(pg_catalog.=) '%s'", PQgetvalue(r, 0, 0),
             PQgetvalue(r, 0, 1));
    snprintf(c->rm->user, sizeof c->rm->user, "%s", PQgetvalue(r, 0, 2));
    c->rm->superuser = strcmp(PQgetvalue(r, 0, 3), "t") == 0;
    c->rm->reads_history = strcmp(PQgetvalue(r, 0, 7), "t") == 0;
    c->rm->skips_standby = strcmp(PQgetvalue(r, 0, 8), "t") == 0;
    c->rm->hides_settings = rm_pg_is_true(r, 12);
    c->rm->hides_catalog = rm_pg_is_true(r, 16);
    snprintf(c->system, sizeof c->system, "%s", PQgetvalue(r, 0, 5));
    c->derived_timeline = pg_timeline_derive(strtoull(rm_pg_text(r, 14), NULL, 10));
    c->timeline = c->hides_wal ? c->derived_timeline : pg_timeline_parse(PQgetvalue(r, 0, 6));
    snprintf(run, sizeof run, "%s %u %.40s", c->system, (unsigned)c->timeline, rm_pg_text(r, 10));
    c->base.server = server_id_make(run, rm_pg_text(r, 11));
    if (rm_pg_is_true(r, 13)) {
        snprintf(c->server_mark, sizeof c->server_mark, "%s", rm_pg_text(r, 10));
        c->own.replied = balancer_replied;
        rm_pg_send(c, "SELECT " PG_SERVER_MARK);
    } else if (rm_pg_pooler_allows(c)) {
        rm_pg_conn_ready(c);
    }
}

static void session_connected(struct rm_conn *conn)
{
    struct pg_conn *c = (struct pg_conn *)conn;

    if (PQstatus(c->pg) != CONNECTION_OK) {
        rm_conn_lost(&c->base, "cannot connect");
        return;
    }
    if (PQserverVersion(c->pg) < PG_VERSION_MIN) {
        rm_conn_lost(&c->base, "the server is older than PostgreSQL 13");
        return;
    }
    if (PQsetnonblocking(c->pg, 1) != 0) {
        rm_conn_lost(&c->base, "cannot be made non-blocking");
        return;
    }
    rm_conn_heard(&c->base); /* a pooler answers the login even while it has no free session */
    c->own.replied = session_replied;
    c->op = &c->own;
    session_ask(c);
}

PGconn *rm_pg_connect_start(const char *const *keys, const char *const *values, struct tx_error *e)
{
    PGconn *pg = PQconnectStartParams(keys, values, 1);
    int number = errno;

    /* Take the cause from errno, because libpq 17 leaves no message if socket() fails. */
    if (pg == NULL || PQstatus(pg) != CONNECTION_BAD || *PQerrorMessage(pg) != '\0')
        return pg;
    PQfinish(pg);
    err_set(e, TX_EIO, "could not create socket: %s", strerror(number));
    return NULL;
}

/* Starts to connect. The operator's settings override the keys before "dbname", but not those after it. libpq
 * tries the addresses in order, and needs a host name for each. Without any, the settings say where to connect.
 */
static PGconn *session_dial(const struct pg_settings *s, const struct rm_addresses *a, struct tx_error *e)
{
    char hosts[PG_ADDRESSES * PG_HOST_SIZE] = "", addresses[PG_ADDRESSES * INET6_ADDRSTRLEN] = "";
    char *host = hosts, *address = addresses;
    const char *keys[] = {"fallback_application_name",
                          "keepalives_idle",
                          "keepalives_interval",
                          "keepalives_count",
                          "tcp_user_timeout",
                          "dbname",
                          "client_encoding",
                          "password",
                          a->n == 0 ? NULL : "host",
                          "hostaddr",
                          NULL};
    const char *values[] = {"txagentd", "10",        "5",   "3",       "30000", s->conninfo,
                            "UTF8",     s->password, hosts, addresses, NULL};

    for (unsigned i = 0; i < a->n && i < PG_ADDRESSES; i++) {
        const char *comma = i == 0 ? "" : ",";

        host = stpcpy(stpcpy(host, comma), a->host);
        address = stpcpy(stpcpy(address, comma), a->numeric[i]);
    }
    return rm_pg_connect_start(keys, values, e);
}

static void session_log_in(struct rm_conn *conn, struct rm_login *l)
{
    PostgresPollingStatusType next = PGRES_POLLING_WRITING;
    struct pg_conn *c = (struct pg_conn *)conn;
    struct pg_settings s;

    if (rm_pg_settings_load(&s, c->rm->settings, &c->login_error) == TX_OK)
        c->pg = session_dial(&s, &c->addresses, &c->login_error);
    rm_pg_settings_release(&s);
    if (PQstatus(c->pg) == CONNECTION_BAD)
        return;
    PQsetNoticeReceiver(c->pg, rm_pg_conn_notice, c);
    while ((next == PGRES_POLLING_READING || next == PGRES_POLLING_WRITING) &&
           rm_login_wait(l, PQsocket(c->pg), next == PGRES_POLLING_WRITING))
        next = PQconnectPoll(c->pg);
}

static const struct rm_login_ops session_login = {.run = session_log_in, .done = session_connected};

static void session_resolved(struct rm_conn *conn, const struct rm_addresses *a)
{
    ((struct pg_conn *)conn)->addresses = *a;
    rm_login_start(conn, &session_login);
}

/* Returns the only host in these options, or NULL for a list, a socket directory or a given `hostaddr`. */
static const char *session_host(const PQconninfoOption *options)
{
    const char *host = rm_pg_settings_value(options, "host");

    if (host == NULL || rm_pg_settings_value(options, "hostaddr") != NULL || *host == '/' || *host == '@')
        return NULL;
    return strchr(host, ',') == NULL && strlen(host) < PG_HOST_SIZE ? host : NULL;
}

bool rm_pg_conn_has_several_addresses(void *conn)
{
    struct pg_conn *c = conn;
    PQconninfoOption *options = PQconninfo(c->pg);
    const char *host = session_host(options);
    bool has_several = host != NULL ? !rm_name_is_numeric(host) && rm_name_has_several(c->base.pool, host)
                                    : rm_pg_hosts_are_several(c->pg);

    PQconninfoFree(options);
    return has_several;
}

/* Leaves lists of hosts to libpq, and also hosts from a service file or the environment. */
void rm_pg_session_connect(struct rm_conn *conn)
{
    struct pg_conn *c = (struct pg_conn *)conn;
    PQconninfoOption *options;
    struct pg_settings s;

    c->rm = (struct pg_rm *)conn->pool;
    c->cache.limit = conn->pool->options.statement_cache;
    options =
        rm_pg_settings_split(&s, c->rm->settings, NULL) == TX_OK ? PQconninfoParse(s.conninfo, NULL) : NULL;
    rm_pg_settings_release(&s);
    if (!rm_resolve(conn, session_host(options), session_resolved))
        rm_login_start(conn, &session_login);
    PQconninfoFree(options);
}
