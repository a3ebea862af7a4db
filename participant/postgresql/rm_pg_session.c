/* rm_pg_session: opens a PostgreSQL connection for the pool; see rm_pg.h.
 *
 *   look up the host ─▶ connect ─▶ ask for facts about the session ─▶ examine the pooler, if any ─▶ ready
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/db/pg_backend.h"
#include "participant/postgresql/rm_pg.h"

enum { PG_HOST_SIZE = 256 };

/* facts about the session */

/* Returns why the agent cannot use this server, or NULL if it can. */
static const char *session_refusal(const PGresult *r)
{
    if (PQresultStatus(r) != PGRES_TUPLES_OK || PQntuples(r) != 1)
        return PQresultErrorMessage(r);
    if (strcmp(PQgetvalue(r, 0, 4), "t") == 0)
        return PG_STANDBY_TEXT ": " PG_STANDBY_REMEDY;
    return NULL;
}

static void session_replied(struct pg_job *job, struct pg_conn *c, const struct pg_reply *reply)
{
    const PGresult *r = rm_pg_result(reply, reply->n - 1);
    const char *refusal = session_refusal(r);

    (void)job;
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
    snprintf(c->system, sizeof c->system, "%s", PQgetvalue(r, 0, 5));
    c->timeline = pg_timeline_parse(PQgetvalue(r, 0, 6));
    if (rm_pg_pooler_allows(c, PQgetvalue(r, 0, 0)))
        rm_pg_conn_ready(c);
}

static void session_connected(struct pg_conn *c)
{
    if (PQserverVersion(c->pg) < PG_VERSION_MIN) {
        rm_conn_lost(&c->base, "the server is older than PostgreSQL 13");
        return;
    }
    if (PQsetnonblocking(c->pg, 1) != 0) {
        rm_conn_lost(&c->base, "cannot be made non-blocking");
        return;
    }
    c->own.replied = session_replied;
    c->job = &c->own;
    rm_pg_send(c,
               PG_OWN_NAMES "SELECT pid, backend_start AT TIME ZONE 'UTC' || '+00', current_user,"
                            " current_setting('is_superuser') = 'on', pg_is_in_recovery()," PG_PROOF_SYSTEM ","
                            " CASE WHEN NOT pg_is_in_recovery() THEN " PG_PROOF_TIMELINE
                            " END, " PG_READS_HISTORY ", " PG_SKIPS_STANDBY ", " PG_BACKEND_START
                            " FROM pg_stat_activity WHERE pid = pg_backend_pid()");
}

/* connecting */

static void session_step(uv_poll_t *handle, int status, int events)
{
    struct pg_conn *c = handle->data;
    PostgresPollingStatusType next;

    (void)status;
    (void)events;
    rm_socket_pause(&c->base);
    next = PQconnectPoll(c->pg);
    if (next == PGRES_POLLING_OK)
        session_connected(c);
    else if (next != PGRES_POLLING_READING && next != PGRES_POLLING_WRITING)
        rm_conn_lost(&c->base, "cannot connect");
    else if (!rm_socket_watch(&c->base, PQsocket(c->pg),
                              next == PGRES_POLLING_READING ? UV_READABLE : UV_WRITABLE, session_step))
        rm_conn_lost(&c->base, "cannot watch its socket");
}

/* Starts to connect. The operator's settings override the keys before "dbname", but not those after it. `hosts`
 * and `addresses` come from a DNS look-up; if they are NULL, the settings say where to connect. */
static PGconn *session_dial(const char *settings, const char *hosts, const char *addresses)
{
    const char *keys[] = {"fallback_application_name",
                          "keepalives_idle",
                          "keepalives_interval",
                          "keepalives_count",
                          "tcp_user_timeout",
                          "dbname",
                          "client_encoding",
                          hosts == NULL ? NULL : "host",
                          "hostaddr",
                          NULL};
    const char *values[] = {"txagentd", "10", "5", "3", "30000", settings, "UTF8", hosts, addresses, NULL};

    return PQconnectStartParams(keys, values, 1);
}

static void session_connect_to(struct pg_conn *c, const char *hosts, const char *addresses)
{
    c->pg = session_dial(c->rm->settings, hosts, addresses);
    if (c->pg != NULL)
        PQsetNoticeReceiver(c->pg, rm_pg_standby_notice, c);
    if (PQstatus(c->pg) == CONNECTION_BAD ||
        !rm_socket_watch(&c->base, PQsocket(c->pg), UV_WRITABLE, session_step))
        rm_conn_break(&c->base);
}

/* Connects with the addresses from the DNS look-up. libpq tries them in order, and needs a host name for
 * each. */
static void session_resolved(struct rm_conn *conn, const struct rm_addresses *a)
{
    char hosts[PG_ADDRESSES * PG_HOST_SIZE] = "", addresses[PG_ADDRESSES * INET6_ADDRSTRLEN] = "";
    char *host = hosts, *address = addresses;

    for (unsigned i = 0; i < a->n && i < PG_ADDRESSES; i++) {
        const char *comma = i == 0 ? "" : ",";

        host = stpcpy(stpcpy(host, comma), a->host);
        address = stpcpy(stpcpy(address, comma), a->numeric[i]);
    }
    session_connect_to((struct pg_conn *)conn, hosts, addresses);
}

static const char *option_value(const PQconninfoOption *options, const char *keyword)
{
    for (; options->keyword != NULL; options++) {
        if (strcmp(options->keyword, keyword) == 0)
            return options->val == NULL || *options->val == '\0' ? NULL : options->val;
    }
    return NULL;
}

/* The host that the agent looks up, or NULL. Socket directories need no look-up. Lists of hosts, and hosts from
 * a service file, are left to libpq. */
static const char *session_host(const PQconninfoOption *options)
{
    const char *host = options == NULL ? NULL : option_value(options, "host");

    if (host == NULL || option_value(options, "hostaddr") != NULL || *host == '/' || *host == '@')
        return NULL;
    return strchr(host, ',') == NULL && strlen(host) < PG_HOST_SIZE ? host : NULL;
}

void rm_pg_session_connect(struct rm_conn *conn)
{
    struct pg_conn *c = (struct pg_conn *)conn;
    PQconninfoOption *options;

    c->rm = (struct pg_rm *)conn->pool;
    c->cache.limit = conn->pool->options.statement_cache;
    options = PQconninfoParse(c->rm->settings, NULL);
    if (!rm_resolve(conn, session_host(options), session_resolved))
        session_connect_to(c, NULL, NULL);
    PQconninfoFree(options);
}
