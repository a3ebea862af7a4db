/* connection: opens one MariaDB connection, checks its session, and later cleans, parks or closes it.
 *
 * In MariaDB a prepared branch keeps its connection, which is parked. If the connection breaks, the branch
 * stays prepared. A new branch waits while all unreserved connections are parked. Finishing a branch never
 * waits for a running one: a parked branch is finished on its own connection, and others on the reserved ones.
 */
#include <assert.h>
#include <errmsg.h>
#include <inttypes.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "libtx/shared/db/identity.h"
#include "libtx/shared/db/mariadb.h"
#include "libtx/shared/util/memory.h"
#include "participant/mariadb/driver.h"
#include "participant/mariadb/tls.h"

/* Checking a new session
 *
 * The agent checks its privileges by trying statements that need them. None of the statements touches a row.
 * The server checks privileges before it takes locks, so a statement that gives up on a lock has passed.
 */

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

static struct session_check session_verify(const struct rm_mariadb_dialect *d, enum session_statement i)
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

/* Returns why the answer to role_sql, the reply's i-th statement, rules the server out, or NULL.
 *
 * A replica lists its source's prepared branches. MySQL lets any session finish them there, even with
 * super_read_only. The source's branch would stay prepared, and replication would stop when that one ends. */
static const char *role_refusal(const struct rm_mariadb_reply *reply, unsigned i)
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
    return role_refusal(reply, SESSION_IN_ROLE);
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
        snprintf(out, TEXT_LIMIT + 1, "%s (%u: %.120s)", session_verify(c->rm->dialect, failed).remedy,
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

/* Retires the open connections if they lead to the server whose mode has ruled out this session. Otherwise the
 * spare would keep the resource up. */
static void session_retire_others(struct rm_mariadb_conn *c, const struct rm_mariadb_reply *reply)
{
    uint64_t stamp = strtoull(rm_mariadb_text(reply, SESSION_IN_FACTS, SERVER_STAMP), NULL, 10);

    for (struct rm_conn *other = c->base.pool->conns; other != NULL; other = other->next) {
        if (other->state != RM_CONN_OPENING && ((struct rm_mariadb_conn *)other)->stamp == stamp)
            rm_conn_retire(other);
    }
}

static void session_replied(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c,
                            const struct rm_mariadb_reply *reply)
{
    char refusal[TEXT_LIMIT + 1];

    (void)op;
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
    c->role_checked_ms = rm_pool_now(c->base.pool);
    c->is_before_stale = c->rm->dialect->has_coarse_counters;
    c->gave_up = false;
    session_note_server(c, reply);
    rm_conn_ready(&c->base);
}

bool rm_mariadb_counters_read(const struct rm_mariadb_reply *reply, unsigned i, struct rm_mariadb_counters *n)
{
    MYSQL_RES *rows = i < reply->n ? reply->results[i].rows : NULL;
    MYSQL_ROW row;
    unsigned counters = 0;

    *n = (struct rm_mariadb_counters){0};
    while (rows != NULL && (row = mysql_fetch_row(rows)) != NULL) {
        uint64_t *counter = strcmp(row[0], "Com_xa_end") == 0     ? &n->xa_ends
                            : strcmp(row[0], "Com_xa_start") == 0 ? &n->xa_starts
                            : strncmp(row[0], "Com_", 4) == 0     ? &n->ends
                                                                  : &n->writes;

        *counter += strtoull(row[1], NULL, 10);
        counters++;
    }
    return counters == RM_MARIADB_COUNTERS;
}

/* Checks the settings and privileges of a new session. Ends with rm_conn_ready() or rm_conn_lost(). */
static void session_begin(struct rm_mariadb_conn *c)
{
    const char *sql[SESSION_STATEMENTS];

    for (unsigned i = 0; i < SESSION_STATEMENTS; i++)
        sql[i] = session_verify(c->rm->dialect, i).sql;
    c->own.replied = session_replied;
    rm_mariadb_send(c, sql, SESSION_STATEMENTS, true);
}

/* Connecting and disconnecting */

/* Makes sure that the agent notices a silently dead server within half a minute. */
static void conn_keep_alive(const struct rm_mariadb_conn *c)
{
    static const struct {
        int level, name, value;
    } options[] = {{SOL_SOCKET, SO_KEEPALIVE, 1},   {IPPROTO_TCP, TCP_KEEPIDLE, 10},
                   {IPPROTO_TCP, TCP_KEEPINTVL, 5}, {IPPROTO_TCP, TCP_KEEPCNT, 3},
                   {IPPROTO_TCP, TCP_NODELAY, 1},   {IPPROTO_TCP, TCP_USER_TIMEOUT, 30000}};

    for (size_t i = 0; c->rm->settings.unix_socket == NULL && i < sizeof options / sizeof *options; i++)
        setsockopt(c->base.fd, options[i].level, options[i].name, &options[i].value, sizeof options[i].value);
}

static void connect_replied(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c,
                            const struct rm_mariadb_reply *reply)
{
    (void)op;
    (void)reply;
    conn_keep_alive(c);
    rm_mariadb_tls_unblock(c->my);
    session_begin(c);
}

static void conn_options(MYSQL *my, const struct rm_mariadb_settings *s)
{
    my_bool no = 0;

    mysql_options(my, MYSQL_OPT_NONBLOCK, NULL);
    mysql_options(my, MYSQL_SET_CHARSET_NAME, "utf8mb4");
    mysql_options(my, MYSQL_OPT_RECONNECT, &no);
    mysql_options(my, MYSQL_OPT_LOCAL_INFILE, &(unsigned){0});
    rm_mariadb_result_limit_set(my);
    mysql_options4(my, MYSQL_OPT_CONNECT_ATTR_ADD, "program_name", "txagentd");
    if (s->unix_socket != NULL)
        mysql_options(my, MYSQL_OPT_PROTOCOL, &(unsigned){MYSQL_PROTOCOL_SOCKET});
    else
        mysql_options(my, MYSQL_OPT_PROTOCOL, &(unsigned){MYSQL_PROTOCOL_TCP});
    rm_mariadb_tls_apply(my, s);
    /* Limit the TLS handshake and the login, during which the library blocks the loop. */
    if (s->tls || s->prefers_tls)
        mysql_options(my, MYSQL_OPT_CONNECT_TIMEOUT, &(unsigned){RM_CONNECT_TIMEOUT_MS / 1000});
}

static void conn_connect_to(struct rm_mariadb_conn *c, const char *host)
{
    const struct rm_mariadb_settings *s = &c->rm->settings;
    struct tx_error e;

    c->my = mysql_init(NULL);
    if (c->my == NULL)
        memory_exhausted("a connection");
    if (rm_mariadb_settings_load(s, c->password, &e) != TX_OK || rm_mariadb_tls_check_key(s, &e) != TX_OK) {
        snprintf(c->why, sizeof c->why, "%.*s", TEXT_LIMIT, e.msg);
        rm_conn_break(&c->base);
        return;
    }
    conn_options(c->my, s);
    rm_mariadb_io_connect(c, host);
}

static void conn_connect_to_next(struct rm_mariadb_conn *c)
{
    c->n_untried--;
    conn_connect_to(c, c->addresses.numeric[c->next_address++ % c->addresses.n]);
}

bool rm_mariadb_conn_try_next_address(struct rm_mariadb_conn *c)
{
    unsigned error = mysql_errno(c->my);

    if (c->n_untried == 0 ||
        (error != CR_CONNECTION_ERROR && error != CR_CONN_HOST_ERROR && error != CR_IPSOCK_ERROR))
        return false;
    mysql_close(c->my);
    c->base.broken = false;
    conn_connect_to_next(c);
    return true;
}

bool rm_mariadb_conn_has_several_addresses(void *conn)
{
    return ((struct rm_mariadb_conn *)conn)->addresses.n > 1;
}

/* Connects after the DNS look-up. After a failure it begins at another address, because the first may be a
 * replica's. If the certificate must be verified, the client library gets the host name instead. It repeats the
 * look-up that has just succeeded, and tries the addresses itself. */
static void conn_resolved(struct rm_conn *conn, const struct rm_addresses *a)
{
    struct rm_mariadb_conn *c = (struct rm_mariadb_conn *)conn;

    c->addresses = *a;
    if (rm_mariadb_tls_verifies(&c->rm->settings)) {
        conn_connect_to(c, a->host);
        return;
    }
    c->next_address = conn->pool->failures % a->n;
    c->n_untried = a->n;
    conn_connect_to_next(c);
}

void rm_mariadb_conn_connect(struct rm_conn *conn)
{
    struct rm_mariadb_conn *c = (struct rm_mariadb_conn *)conn;

    c->rm = (struct rm_mariadb *)conn->pool;
    c->own.replied = connect_replied;
    c->op = &c->own;
    if (!rm_resolve(conn, c->rm->settings.host, conn_resolved))
        conn_connect_to(c, c->rm->settings.host);
}

void rm_mariadb_conn_disconnect(struct rm_conn *conn, char why[TEXT_LIMIT + 1])
{
    struct rm_mariadb_conn *c = (struct rm_mariadb_conn *)conn;

    if (c->why[0] != '\0')
        memcpy(why, c->why, sizeof c->why);
    dial_explain(&conn->dial, why, TEXT_LIMIT + 1);
    rm_mariadb_io_release(c);
}

/* Starting an operation */

static void conn_start_operation(struct rm_mariadb_conn *c)
{
    c->op = (struct rm_mariadb_operation *)c->base.op;
    c->op->start(c->op, c);
}

static void role_replied(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c,
                         const struct rm_mariadb_reply *reply)
{
    const char *refusal = role_refusal(reply, 0);
    char why[TEXT_LIMIT + 1];

    (void)op;
    c->role_checked_ms = rm_pool_now(c->base.pool);
    if (!rm_mariadb_all_done(reply, 1)) {
        rm_conn_lost(&c->base, "the server's role cannot be read");
    } else if (refusal != NULL) {
        snprintf(why, sizeof why, "connection lost: %s", refusal); /* see RM_REPLACED_TEXT */
        rm_pool_reset(c->base.pool, why);
    } else if (c->base.op != NULL) {
        conn_start_operation(c);
    } else {
        c->is_before_stale = c->is_before_stale || c->rm->dialect->has_coarse_counters;
        rm_conn_enter(&c->base, RM_CONN_IDLE);
    }
}

void rm_mariadb_conn_probe(struct rm_conn *conn)
{
    struct rm_mariadb_conn *c = (struct rm_mariadb_conn *)conn;

    c->own.replied = role_replied;
    c->op = &c->own;
    rm_mariadb_send(c, &c->rm->dialect->role_sql, 1, false);
}

/* A switchover makes the server a replica while its connections stay open. So the short operations, which find
 * and finish branches, ask for its role again. The answer is valid for RM_MARIADB_ROLE_MS, so under load most
 * of them skip that round trip. */
void rm_mariadb_conn_start(struct rm_conn *conn)
{
    struct rm_mariadb_conn *c = (struct rm_mariadb_conn *)conn;

    if (conn->op->is_long_running || rm_pool_now(conn->pool) < c->role_checked_ms + RM_MARIADB_ROLE_MS)
        conn_start_operation(c);
    else
        rm_mariadb_conn_probe(conn);
}

/* Releasing and parking a connection, and cancelling its statement */

static void clean_replied(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c,
                          const struct rm_mariadb_reply *reply)
{
    (void)op;
    c->before = (struct rm_mariadb_counters){0}; /* a reset sets them to zero */
    c->is_before_stale = false;
    if (rm_mariadb_failure(reply) != NULL) {
        rm_conn_lost(&c->base, "the session cannot be cleaned");
        return;
    }
    rm_conn_enter(&c->base, RM_CONN_IDLE);
}

/* Resets the session, so that one application's variables, temporary tables, locks and current database do not
 * reach the next. If the settings name no database, nothing can undo a USE, so the connection is closed
 * instead. */
static void conn_clean(struct rm_mariadb_conn *c)
{
    char use[272];
    const char *const sql[] = {c->rm->dialect->restore_sql, use};

    snprintf(use, sizeof use, "USE `%.256s`", c->rm->settings.dbname);
    rm_conn_enter(&c->base, RM_CONN_CLEANING);
    c->own.replied = clean_replied;
    c->op = &c->own;
    rm_mariadb_send_reset(c, sql, 2);
}

static void level_replied(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c,
                          const struct rm_mariadb_reply *reply)
{
    (void)op;
    c->base.broken = c->base.broken || !rm_mariadb_all_done(reply, 1);
    rm_conn_enter(&c->base, RM_CONN_IDLE);
}

/* Undoes SET TRANSACTION. A statement that gives up on a table's lock begins no transaction, so its isolation
 * level would apply to the next branch. */
static void conn_forget_level(struct rm_mariadb_conn *c)
{
    rm_conn_enter(&c->base, RM_CONN_CLEANING);
    c->is_before_stale = true;
    c->own.replied = level_replied;
    c->op = &c->own;
    rm_mariadb_send(c, (const char *const[]){"COMMIT AND NO CHAIN NO RELEASE"}, 1, false);
}

void rm_mariadb_conn_release(struct rm_mariadb_conn *c, bool clean)
{
    c->is_before_stale = true;
    rm_mariadb_conn_release_counted(c, clean);
}

void rm_mariadb_conn_release_counted(struct rm_mariadb_conn *c, bool clean)
{
    assert(c->base.state == RM_CONN_WORKING && !c->in_flight);
    c->base.broken = c->base.broken || c->cancelled || rm_mariadb_result_limit_has_large_buffer(c) ||
                     (!clean && c->rm->settings.dbname == NULL);
    if (c->base.broken || (clean && !c->gave_up))
        rm_conn_enter(&c->base, RM_CONN_IDLE);
    else if (clean)
        conn_forget_level(c);
    else
        conn_clean(c);
    c->gave_up = false;
}

void rm_mariadb_conn_park(struct rm_mariadb_conn *c, const char *gid)
{
    assert(c->base.state == RM_CONN_WORKING && !c->in_flight);
    snprintf(c->gid, sizeof c->gid, "%s", gid);
    rm_conn_enter(&c->base, RM_CONN_PARKED);
}

bool rm_mariadb_conn_unpark(struct rm_mariadb *rm, const char *gid, struct rm_mariadb_operation *op)
{
    for (struct rm_conn *c = rm->pool.conns; c != NULL; c = c->next) {
        if (c->state == RM_CONN_PARKED && !c->broken && strcmp(((struct rm_mariadb_conn *)c)->gid, gid) == 0) {
            rm_conn_start(c, &op->base);
            return true;
        }
    }
    return false;
}

struct cancel {
    struct rm_mariadb_operation op; /* must be first, because it is cast to this struct */
    uint64_t thread, stamp;
};

static void cancel_start(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c)
{
    const struct cancel *k = (struct cancel *)op;
    char sql[48];
    const char *const batch[] = {sql};

    if (c->stamp != k->stamp) { /* after a restart or a failover, the number is another session's */
        rm_mariadb_conn_release(c, true);
        free(op);
        return;
    }
    snprintf(sql, sizeof sql, "KILL QUERY %" PRIu64, k->thread);
    op->base.deadline_ms = rm_pool_now(&c->rm->pool) + RM_ABANDON_TIMEOUT_MS;
    rm_mariadb_send(c, batch, 1, false);
}

static void cancel_replied(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c,
                           const struct rm_mariadb_reply *reply)
{
    (void)reply;
    rm_mariadb_conn_release(c, true);
    free(op);
}

static void cancel_dropped(struct rm_operation *op, int code, const char *text)
{
    (void)code;
    (void)text;
    free(op);
}

/* The session belongs to the agent's own user, so KILL QUERY needs no further right. */
void rm_mariadb_conn_cancel(struct rm_mariadb_conn *c)
{
    struct cancel *k = calloc(1, sizeof *k);

    c->cancelled = true;
    if (k == NULL)
        return;
    k->thread = c->thread;
    k->stamp = c->stamp;
    k->op.start = cancel_start;
    k->op.replied = cancel_replied;
    k->op.base.dropped = cancel_dropped;
    rm_pool_submit(&c->rm->pool, &k->op.base);
}

/* Questions: operations that send one request and report its result */

struct asked_question {
    struct rm_mariadb_operation op; /* must be first, because it is cast to this struct */
    const struct rm_mariadb_question *question;
    rm_text_cb done;
    void *arg;
};

static void question_start(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c)
{
    const struct asked_question *q = (struct asked_question *)op;

    if (q->question->send != NULL)
        q->question->send(c, q->arg);
    else
        rm_mariadb_send(c, q->question->sql, q->question->n_sql, false);
}

static void question_replied(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c,
                             const struct rm_mariadb_reply *reply)
{
    struct asked_question *q = (struct asked_question *)op;
    char error[TEXT_LIMIT + 1];

    rm_mariadb_conn_release(c, !q->question->changes_session);
    if (!q->question->answer(c, reply, q->done, q->arg)) {
        rm_mariadb_error_text(rm_mariadb_failure(reply), error, sizeof error);
        q->done(q->arg, NULL, error);
    }
    free(q);
}

static void question_dropped(struct rm_operation *op, int code, const char *text)
{
    struct asked_question *q = (struct asked_question *)op;

    (void)code;
    q->done(q->arg, NULL, text);
    free(q);
}

void rm_mariadb_ask(struct rm *rm, const struct rm_mariadb_question *question, rm_text_cb done, void *arg)
{
    struct asked_question *q = memory_require(1, sizeof *q, "an inquiry");

    *q = (struct asked_question){{.start = question_start, .replied = question_replied}, question, done, arg};
    q->op.base = (struct rm_operation){
        .may_wait = question->changes_session, .first = true, .dropped = question_dropped};
    rm_pool_submit(&rm_mariadb_of(rm)->pool, &q->op.base);
}
