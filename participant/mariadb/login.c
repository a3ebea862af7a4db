/* login: opens one MariaDB connection and logs in. session.c then checks the session; see driver.h. */
#include "participant/rm/login.h"

#include <errmsg.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

#include "libtx/shared/util/memory.h"
#include "participant/mariadb/driver.h"
#include "participant/mariadb/tls.h"

/* MYSQL_CLIENT_AUTHENTICATION_PLUGIN. Its header includes a file that Debian does not install. */
enum { AUTHENTICATION_PLUGIN = 2 };

void rm_mariadb_load_plugins(void)
{
    static const char *const names[] = {
        "auth_gssapi_client",   "caching_sha2_password", "client_ed25519", "dialog",
        "mysql_clear_password", "mysql_old_password",    "parsec",         "sha256_password"};
    MYSQL *my = mysql_init(NULL);

    if (my == NULL)
        return;
    /* Ignore a missing plugin, because the login that needs it reports that. */
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        (void)mysql_client_find_plugin(my, names[i], AUTHENTICATION_PLUGIN);
    mysql_close(my);
}

/* Makes sure that the agent notices a silently dead server within half a minute. */
static void conn_keep_alive(const struct rm_mariadb_conn *c)
{
    static const struct {
        int level, name, value;
    } options[] = {{SOL_SOCKET, SO_KEEPALIVE, 1},   {IPPROTO_TCP, TCP_KEEPIDLE, 10},
                   {IPPROTO_TCP, TCP_KEEPINTVL, 5}, {IPPROTO_TCP, TCP_KEEPCNT, 3},
                   {IPPROTO_TCP, TCP_NODELAY, 1},   {IPPROTO_TCP, TCP_USER_TIMEOUT, 30000}};

    for (size_t i = 0; c->rm->settings.unix_socket == NULL && i < sizeof options / sizeof *options; i++)
        setsockopt(mysql_get_socket(c->my), options[i].level, options[i].name, &options[i].value,
                   sizeof options[i].value);
}

static void conn_logged_in(struct rm_conn *conn)
{
    struct rm_mariadb_conn *c = (struct rm_mariadb_conn *)conn;

    if (c->connected == NULL) {
        rm_mariadb_io_fail(c);
        return;
    }
    rm_conn_heard(conn);
    conn_keep_alive(c);
    rm_mariadb_tls_unblock(c->my);
    rm_mariadb_session_begin(c);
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
    /* Limit the TLS handshake, which on a local socket can begin before the loop knows the descriptor. */
    if (s->tls || s->prefers_tls)
        mysql_options(my, MYSQL_OPT_CONNECT_TIMEOUT, &(unsigned){RM_CONNECT_TIMEOUT_MS / 1000});
}

/* Returns the library's error number, or 0 if the login has succeeded or must not go on. `host` is an address,
 * a name, or NULL for the local socket. */
static unsigned conn_attempt(struct rm_mariadb_conn *c, struct rm_login *l, const char *host)
{
    const struct rm_mariadb_settings *s = &c->rm->settings;
    char password[PASSWORD_SIZE];
    struct tx_error e;
    int waits = 0;

    mysql_close(c->my);
    c->my = mysql_init(NULL);
    if (c->my == NULL)
        memory_exhausted("a connection");
    if (rm_mariadb_settings_load(s, password, &e) != TX_OK || rm_mariadb_tls_check_key(s, &e) != TX_OK) {
        snprintf(c->why, sizeof c->why, "%.*s", TEXT_LIMIT, e.msg);
    } else {
        conn_options(c->my, s);
        waits = mysql_real_connect_start(&c->connected, c->my, host, s->user, password, s->dbname, s->port,
                                         s->unix_socket, 0);
    }
    while (waits != 0 && rm_login_wait(l, mysql_get_socket(c->my), (waits & MYSQL_WAIT_WRITE) != 0))
        waits = mysql_real_connect_cont(&c->connected, c->my, waits & (MYSQL_WAIT_READ | MYSQL_WAIT_WRITE));
    explicit_bzero(password, sizeof password);
    return waits == 0 && c->connected == NULL ? mysql_errno(c->my) : 0;
}

/* Returns true if no server has accepted the connection, so that the next address should be tried. */
static bool conn_connect_to(struct rm_mariadb_conn *c, struct rm_login *l, const char *host)
{
    unsigned error = conn_attempt(c, l, host);

    /* Try again if another thread has just loaded the same third-party plugin. The error's number varies. */
    if (error != 0 && strstr(mysql_error(c->my), "already loaded") != NULL)
        error = conn_attempt(c, l, host);
    return error == CR_CONNECTION_ERROR || error == CR_CONN_HOST_ERROR || error == CR_IPSOCK_ERROR;
}

/* If the certificate must be verified, the client library gets the host name. It repeats the look-up that has
 * just succeeded, and tries the addresses itself. */
static void conn_log_in(struct rm_conn *conn, struct rm_login *l)
{
    struct rm_mariadb_conn *c = (struct rm_mariadb_conn *)conn;
    const struct rm_addresses *a = &c->addresses;
    bool tries_next = true;

    if (a->n == 0 || rm_mariadb_tls_verifies(&c->rm->settings)) {
        (void)conn_connect_to(c, l, c->rm->settings.host);
        return;
    }
    for (unsigned i = 0; i < a->n && tries_next; i++)
        tries_next = conn_connect_to(c, l, a->numeric[(c->first_address + i) % a->n]);
}

static const struct rm_login_ops conn_login = {
    .run = conn_log_in, .done = conn_logged_in, .blocks_on_socket = true};

bool rm_mariadb_conn_has_several_addresses(void *conn)
{
    return ((struct rm_mariadb_conn *)conn)->addresses.n > 1;
}

/* Connects after the DNS look-up. After a failure it begins at another address, because the first may be a
 * replica's. */
static void conn_resolved(struct rm_conn *conn, const struct rm_addresses *a)
{
    struct rm_mariadb_conn *c = (struct rm_mariadb_conn *)conn;

    c->addresses = *a;
    c->first_address = conn->pool->failures % a->n;
    rm_login_start(conn, &conn_login);
}

void rm_mariadb_conn_connect(struct rm_conn *conn)
{
    struct rm_mariadb_conn *c = (struct rm_mariadb_conn *)conn;

    c->rm = (struct rm_mariadb *)conn->pool;
    c->op = &c->own;
    if (!rm_resolve(conn, c->rm->settings.host, conn_resolved))
        rm_login_start(conn, &conn_login);
}
