/* rm_mariadb_conn: one MariaDB connection on the loop: connecting, giving back, parking, closing; see
 * rm_mariadb_impl.h.
 *
 * A prepared branch keeps its connection, which is parked. If the connection breaks, the branch stays prepared.
 * A new work waits while all unreserved connections are parked. Finishing a branch never waits for a work: a
 * parked branch is finished on its own connection, and others on the reserved ones. */
#include <assert.h>
#include <inttypes.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "libtx/shared/util/memory.h"
#include "participant/mariadb/rm_mariadb_impl.h"

/* Connecting and disconnecting */

/* Makes sure that the agent notices a silently dead server within half a minute. */
static void maria_conn_keep_alive(const struct maria_conn *c)
{
    static const struct {
        int level, name, value;
    } options[] = {{SOL_SOCKET, SO_KEEPALIVE, 1},   {IPPROTO_TCP, TCP_KEEPIDLE, 10},
                   {IPPROTO_TCP, TCP_KEEPINTVL, 5}, {IPPROTO_TCP, TCP_KEEPCNT, 3},
                   {IPPROTO_TCP, TCP_NODELAY, 1},   {IPPROTO_TCP, TCP_USER_TIMEOUT, 30000}};

    for (size_t i = 0; c->rm->settings.unix_socket == NULL && i < sizeof options / sizeof *options; i++)
        setsockopt(c->base.fd, options[i].level, options[i].name, &options[i].value, sizeof options[i].value);
}

static void maria_connect_replied(struct maria_job *job, struct maria_conn *c, const struct maria_reply *reply)
{
    (void)job;
    (void)reply;
    maria_conn_keep_alive(c);
    rm_mariadb_session_begin(c);
}

static bool maria_conn_verifies(const struct maria_settings *s)
{
    return s->ssl_verify && s->ssl_ca != NULL;
}

static void maria_conn_options(MYSQL *my, const struct maria_settings *s)
{
    my_bool verify = maria_conn_verifies(s), tls = s->tls, no = 0;

    mysql_options(my, MYSQL_OPT_NONBLOCK, NULL);
    mysql_options(my, MYSQL_SET_CHARSET_NAME, "utf8mb4");
    mysql_options(my, MYSQL_OPT_RECONNECT, &no);
    mysql_options(my, MYSQL_OPT_LOCAL_INFILE, &(unsigned){0});
    rm_mariadb_flood_limit(my);
    mysql_options4(my, MYSQL_OPT_CONNECT_ATTR_ADD, "program_name", "txagentd");
    if (s->unix_socket != NULL)
        mysql_options(my, MYSQL_OPT_PROTOCOL, &(unsigned){MYSQL_PROTOCOL_SOCKET});
    else
        mysql_options(my, MYSQL_OPT_PROTOCOL, &(unsigned){MYSQL_PROTOCOL_TCP});
    if (tls)
        mysql_ssl_set(my, s->ssl_key, s->ssl_cert, s->ssl_ca, NULL, NULL);
    /* By default, Connector/C 3.4 demands TLS and a certificate that it can verify. */
    mysql_options(my, MYSQL_OPT_SSL_ENFORCE, &tls);
    mysql_options(my, MYSQL_OPT_SSL_VERIFY_SERVER_CERT, &verify);
}

static void maria_conn_connect_to(struct maria_conn *c, const char *host)
{
    const struct maria_settings *s = &c->rm->settings;
    struct tx_error e;

    c->my = mysql_init(NULL);
    if (c->my == NULL)
        memory_exhausted("a connection");
    if (rm_mariadb_settings_password(s, c->password, &e) != TX_OK) {
        snprintf(c->why, sizeof c->why, "%.*s", TEXT_LIMIT, e.msg);
        rm_conn_break(&c->base);
        return;
    }
    maria_conn_options(c->my, s);
    rm_mariadb_io_connect(c, host);
}

/* Connects after the DNS look-up, to a different address at each attempt. If the certificate must be verified,
 * the client library gets the host name instead, and repeats the look-up that has just succeeded. */
static void maria_conn_resolved(struct rm_conn *conn, const struct rm_addresses *a)
{
    struct maria_conn *c = (struct maria_conn *)conn;

    maria_conn_connect_to(c, maria_conn_verifies(&c->rm->settings) ? a->host
                                                                   : a->numeric[conn->pool->failures % a->n]);
}

void rm_mariadb_conn_connect(struct rm_conn *conn)
{
    struct maria_conn *c = (struct maria_conn *)conn;

    c->rm = (struct maria_rm *)conn->pool;
    c->own.replied = maria_connect_replied;
    c->job = &c->own;
    if (!rm_resolve(conn, c->rm->settings.host, maria_conn_resolved))
        maria_conn_connect_to(c, c->rm->settings.host);
}

void rm_mariadb_conn_disconnect(struct rm_conn *conn, char why[TEXT_LIMIT + 1])
{
    struct maria_conn *c = (struct maria_conn *)conn;

    if (c->why[0] != '\0')
        memcpy(why, c->why, sizeof c->why);
    rm_mariadb_io_release(c);
}

void rm_mariadb_conn_start(struct rm_conn *conn)
{
    struct maria_conn *c = (struct maria_conn *)conn;

    c->job = (struct maria_job *)conn->job;
    c->job->start(c->job, c);
}

/* Releasing and parking a connection, and cancelling its statement */

static void maria_clean_replied(struct maria_job *job, struct maria_conn *c, const struct maria_reply *reply)
{
    (void)job;
    if (rm_mariadb_failure(reply) != NULL || !rm_mariadb_counters(reply, 2, &c->before)) {
        rm_conn_lost(&c->base, "the session cannot be cleaned");
        return;
    }
    rm_conn_enter(&c->base, RM_CONN_IDLE);
}

/* Resets the session, so that one application's variables, temporary tables, locks and current database do not
 * reach the next. If the settings name no database, nothing can undo a USE, so the connection is closed
 * instead. */
static void maria_conn_clean(struct maria_conn *c)
{
    char use[272];
    const char *const sql[] = {MARIA_SESSION_SQL, use, MARIA_COUNTERS_SQL};

    snprintf(use, sizeof use, "USE `%.256s`", c->rm->settings.dbname);
    rm_conn_enter(&c->base, RM_CONN_CLEANING);
    c->own.replied = maria_clean_replied;
    c->job = &c->own;
    rm_mariadb_send_reset(c, sql, 3);
}

void rm_mariadb_conn_release(struct maria_conn *c, bool clean)
{
    assert(c->base.state == RM_CONN_WORKING && !c->in_flight);
    c->base.broken = c->base.broken || c->cancelled || rm_mariadb_flood_has_large_buffer(c) ||
                     (!clean && c->rm->settings.dbname == NULL);
    if (clean || c->base.broken)
        rm_conn_enter(&c->base, RM_CONN_IDLE);
    else
        maria_conn_clean(c);
}

void rm_mariadb_conn_park(struct maria_conn *c, const char *gid)
{
    assert(c->base.state == RM_CONN_WORKING && !c->in_flight);
    snprintf(c->gid, sizeof c->gid, "%s", gid);
    rm_conn_enter(&c->base, RM_CONN_PARKED);
}

bool rm_mariadb_conn_unpark(struct maria_rm *rm, const char *gid, struct maria_job *job)
{
    for (struct rm_conn *c = rm->pool.conns; c != NULL; c = c->next) {
        if (c->state == RM_CONN_PARKED && !c->broken && strcmp(((struct maria_conn *)c)->gid, gid) == 0) {
            rm_conn_start(c, &job->base);
            return true;
        }
    }
    return false;
}

struct maria_cancel {
    struct maria_job job; /* must be first, because it is cast to this struct */
    uint64_t thread;
};

static void maria_cancel_start(struct maria_job *job, struct maria_conn *c)
{
    const struct maria_cancel *k = (struct maria_cancel *)job;
    char sql[48];
    const char *const batch[] = {sql};

    snprintf(sql, sizeof sql, "KILL QUERY %" PRIu64, k->thread);
    job->base.deadline_ms = rm_pool_now(&c->rm->pool) + RM_ABANDON_TIMEOUT_MS;
    rm_mariadb_send(c, batch, 1, false);
}

static void maria_cancel_replied(struct maria_job *job, struct maria_conn *c, const struct maria_reply *reply)
{
    (void)reply;
    rm_mariadb_conn_release(c, true);
    free(job);
}

static void maria_cancel_dropped(struct rm_job *job, int code, const char *text)
{
    (void)code;
    (void)text;
    free(job);
}

/* The session belongs to the agent's own user, so KILL QUERY needs no further right. */
void rm_mariadb_conn_cancel(struct maria_conn *c)
{
    struct maria_cancel *k = calloc(1, sizeof *k);

    c->cancelled = true;
    if (k == NULL)
        return;
    k->thread = c->thread;
    k->job.start = maria_cancel_start;
    k->job.replied = maria_cancel_replied;
    k->job.base.dropped = maria_cancel_dropped;
    rm_pool_submit(&c->rm->pool, &k->job.base);
}
