/* status: asks for the status of a lost commit's xid on a connection of its own. */
#include "libtx/postgresql/libpq/status.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/client/requests/rpc.h"
#include "libtx/postgresql/libpq/query.h"
#include "libtx/postgresql/pgpool.h"
#include "libtx/shared/net/dial.h"
#include "libtx/shared/util/standard_fds.h"

enum {
    STATUS_CONNECT_MS = 3000, /* time limit for connecting to one address and getting an answer */
    STATUS_PAUSE_MS = 100, /* pause before reconnecting, or before asking again about a running transaction */
    STATUS_OPTIONS = 64,   /* the most connection parameters that are copied from libpq */
};

struct pg_status {
    PQconninfoOption *options; /* owns the strings of `keywords` and `values` */
    const char *keywords[STATUS_OPTIONS + 1], *values[STATUS_OPTIONS + 1];
    char xid[PG_XID_SIZE], incarnation[PG_COLUMN_SIZE];
    enum pg_level level;
    PGconn *conn; /* NULL: between two attempts */
    /* `confirming`: the xid is committed, and libtx waits for the synchronous standby. */
    bool connected, confirming;
    bool is_refused;
    PostgresPollingStatusType polling;
    uint64_t again_ms; /* when the current pause ends, or the current attempt times out */
    struct dial dial;
    struct pg_query query;
};

int pg_status_start(struct pg_status **out, const PGconn *lost, const char *xid, const char *incarnation,
                    enum pg_level level)
{
    struct pg_status *s = calloc(1, sizeof *s);
    size_t n = 0;

    if (s == NULL)
        return TX_ENOMEM;
    s->options = PQconninfo((PGconn *)(uintptr_t)lost);
    for (PQconninfoOption *o = s->options; o != NULL && o->keyword != NULL && n < STATUS_OPTIONS; o++) {
        if (o->val == NULL || *o->val == '\0')
            continue;
        s->keywords[n] = o->keyword;
        s->values[n++] = o->val;
    }
    snprintf(s->incarnation, sizeof s->incarnation, "%s", incarnation);
    snprintf(s->xid, sizeof s->xid, "%.20s", xid);
    s->level = level;
    *out = s;
    return TX_OK;
}

static void pg_status_drop(struct pg_status *s, uint64_t now)
{
    PQfinish(s->conn);
    s->conn = NULL;
    s->connected = s->confirming = false;
    s->again_ms = now + STATUS_PAUSE_MS;
}

static bool pg_status_has_several_addresses(void *status)
{
    const struct pg_status *s = status;
    const char *host = NULL, *hostaddr = NULL;

    for (size_t i = 0; s->keywords[i] != NULL; i++) {
        if (strcmp(s->keywords[i], "host") == 0)
            host = s->values[i];
        else if (strcmp(s->keywords[i], "hostaddr") == 0)
            hostaddr = s->values[i];
    }
    return dial_names_several(host, hostaddr);
}

static void pg_status_connect(struct pg_status *s, uint64_t now)
{
    s->dial = (struct dial){
        .has_several = pg_status_has_several_addresses, .arg = s, .tries_all = s->dial.has_skipped};
    standard_fds_reserve();
    s->conn = PQconnectStartParams(s->keywords, s->values, 0);
    s->polling = PGRES_POLLING_WRITING;
    s->again_ms = now + STATUS_CONNECT_MS;
    if (s->conn != NULL && PQstatus(s->conn) == CONNECTION_BAD)
        pg_status_drop(s, now);
    else
        dial_watch(&s->dial, PQsocket(s->conn), clock_now_ms());
}

static void pg_status_ask(struct pg_status *s)
{
    char sql[768];

    snprintf(sql, sizeof sql,
             "SELECT CASE WHEN pg_catalog.pg_is_in_recovery() THEN 'recovery'"
             " ELSE pg_catalog.pg_xact_status('%s'::pg_catalog.xid8) END, %s" PGPOOL_ON_PRIMARY,
             s->xid, pg_incarnation(PQserverVersion(s->conn), pg_incarnation_hides_wal(s->incarnation)));
    pg_query_start(&s->query, s->conn, sql);
}

/* Continues connecting, and asks when the connection is ready. */
static void pg_status_continue_connect(struct pg_status *s, uint64_t now)
{
    s->polling = PQconnectPoll(s->conn);
    if (s->polling == PGRES_POLLING_FAILED) {
        s->is_refused |= PQconnectionUsedPassword(s->conn) != 0;
        pg_status_drop(s, now);
    } else if (s->polling == PGRES_POLLING_OK) {
        s->connected = true;
        pg_status_ask(s);
    } else {
        dial_watch(&s->dial, PQsocket(s->conn), clock_now_ms());
    }
}

/* Returns true, and sets *answer, if asking again would not change the server's reply. */
static bool pg_status_judge(const struct pg_status *s, enum branch_answer *answer)
{
    const struct pg_response *r = &s->query.reply;
    enum pg_xact status = pg_xact_read(r->sqlstate, r->rows ? r->column[0] : NULL);
    enum pg_xact outcome = pg_xact_one_phase_outcome(status, s->incarnation, r->column[1]);

    if (outcome == PG_XACT_COMMITTED)
        *answer = ANSWER_YES;
    else if (outcome == PG_XACT_ABORTED)
        *answer = ANSWER_NO;
    else if (outcome == PG_XACT_AMBIGUOUS || outcome == PG_XACT_FORGOTTEN)
        *answer = ANSWER_LOST;
    else
        return false; /* in progress, a standby, or the connection was lost again: try later */
    return true;
}

/* Returns whether the socket is ready for PQconnectPoll(), because pg_status_step() may be called earlier. */
static bool pg_status_ready(const struct pg_status *s)
{
    short events = s->polling == PGRES_POLLING_READING ? POLLIN : POLLOUT;
    struct pollfd fd = {PQsocket(s->conn), events, 0};

    return poll(&fd, 1, 0) != 0;
}

/* Evaluates the finished query, and returns true if *answer is final. After "committed" it first waits for the
 * synchronous standby, which may lack the commit if the server restarted instead of waiting. */
static bool pg_status_is_final(struct pg_status *s, enum branch_answer *answer, uint64_t now)
{
    bool is_final = s->confirming ? pg_has_confirmed(&s->query.reply) : pg_status_judge(s, answer);

    if (is_final && !s->confirming && *answer == ANSWER_YES) {
        struct pg_command confirm;

        s->confirming = true;
        pg_sql_confirm(s->level, &confirm);
        strcat(confirm.columns, PGPOOL_ON_PRIMARY);
        pg_query_start_command(&s->query, s->conn, "", &confirm);
        return false;
    }
    if (!is_final)
        pg_status_drop(s, now);
    return is_final;
}

bool pg_status_step(struct pg_status *s, enum branch_answer *answer)
{
    uint64_t now = clock_now_ms();

    if (s->conn == NULL && now >= s->again_ms)
        pg_status_connect(s, now);
    if (s->conn == NULL)
        return false;
    if (!s->connected && dial_end_turn(&s->dial, PQsocket(s->conn), now))
        s->again_ms = now + STATUS_CONNECT_MS;
    if (!s->connected && pg_status_ready(s))
        pg_status_continue_connect(s, now);
    if (s->connected && pg_query_step(&s->query) && pg_status_is_final(s, answer, now))
        return true;
    if (s->conn != NULL && now >= s->again_ms) {
        if (!s->connected)
            dial_give_up(&s->dial);
        pg_status_drop(s, now);
    }
    return false;
}

bool pg_status_is_refused(const struct pg_status *s)
{
    return s->is_refused;
}

size_t pg_status_wants(struct pg_status *s, struct pollfd *fd, uint64_t *until_ms)
{
    if (s->again_ms < *until_ms)
        *until_ms = s->again_ms;
    if (s->conn == NULL)
        return 0;
    if (!s->connected && s->dial.until_ms != 0 && s->dial.until_ms < *until_ms)
        *until_ms = s->dial.until_ms;
    if (s->connected)
        pg_query_wants(&s->query, fd);
    else
        *fd = (struct pollfd){PQsocket(s->conn), s->polling == PGRES_POLLING_READING ? POLLIN : POLLOUT, 0};
    return 1;
}

void pg_status_free(struct pg_status *s)
{
    if (s == NULL)
        return;
    PQfinish(s->conn);
    PQconninfoFree(s->options);
    free(s);
}
