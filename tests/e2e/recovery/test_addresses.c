/* test_addresses: Assent's own connections give each address of a database its turn. The servers listen on
 * 127.0.0.1, and each name has ::1 before that. Each test has a new agent, which remembers no silent address.
 */
#include <netdb.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "libtx/mariadb/libmariadb/cancel.h"
#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/proxies/tcp_proxy.h"
#include "tests/lib/world/names.h"

enum { SOCKET_LIMIT = 32, SETTINGS_SIZE = 4 * WORLD_PATH_SIZE };

static struct world_server *pg, *standby, *maria, *redis;
static struct world_process *agent;
static char resource[16], ca[WORLD_PATH_SIZE], passfile[WORLD_PATH_SIZE];
static int sockets[SOCKET_LIMIT];
static unsigned n_sockets;

static int open_socket(const char *host, unsigned port, bool listens)
{
    struct addrinfo *a;
    char service[8];
    int fd;

    snprintf(service, sizeof service, "%u", port);
    assert_int_equal(getaddrinfo(host, service, NULL, &a), 0);
    fd = sockets[n_sockets++] = socket(a->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
    assert_int_equal(listens ? bind(fd, a->ai_addr, a->ai_addrlen) : connect(fd, a->ai_addr, a->ai_addrlen), 0);
    freeaddrinfo(a);
    return fd;
}

/* Makes the address drop every SYN, by filling a listener's queue. */
static void silence(const char *host, unsigned port)
{
    assert_int_equal(listen(open_socket(host, port, true), 0), 0);
    open_socket(host, port, false);
}

static void close_sockets(void)
{
    while (n_sockets > 0)
        close(sockets[--n_sockets]);
}

ON_START(open_names)
{
    const char *obstacle = names_open();

    if (obstacle != NULL) {
        fprintf(stderr, "%s\n", obstacle);
        exit(1);
    }
    setenv("RESOLV_MULTI", "on", 1);
    names_set("::1 db.test other.test\n127.0.0.1 localhost\n127.0.0.1 db.test other.test\n");
}

static struct world_server *open_tls_server(const char *name, bool mariadb)
{
    char certificate[SETTINGS_SIZE], key[SETTINGS_SIZE], path[WORLD_PATH_SIZE];
    const char *const settings[] = {certificate, key, mariadb ? NULL : "ssl=on", NULL};

    snprintf(certificate, sizeof certificate, "%s=%s", mariadb ? "ssl-cert" : "ssl_cert_file",
             world_tls_file(kit.world, "server", "crt", path));
    snprintf(key, sizeof key, "%s=%s", mariadb ? "ssl-key" : "ssl_key_file",
             world_tls_file(kit.world, "server", "key", path));
    return world_server_new(kit.world, name,
                            &(struct world_server_options){.mariadb = mariadb, .settings = settings});
}

FIXTURE(open_world)
{
    FILE *f;

    kit.world = world_new(&(struct world_options){.name = "addresses", .no_fsync = true, .fail = kit_fail});
    world_tls_authority(kit.world, "ca");
    world_tls_file(kit.world, "ca", "crt", ca);
    world_tls_certificate(kit.world, "ca", "server", "db.test");
    world_tls_give_to_servers(kit.world, "server");
    pg = open_tls_server("pg", false);
    maria = open_tls_server("maria", true);
    standby = world_standby_new(kit.world, "standby", pg, false);
    redis = world_redis_new(kit.world, "redis", NULL);
    world_sql(pg, "ALTER ROLE assent_agent PASSWORD 'secret'");
    world_server_let_in(pg, "host all assent_agent all scram-sha-256");
    snprintf(passfile, sizeof passfile, "%s/passfile", world_dir(kit.world));
    f = fopen(passfile, "w");
    assert_non_null(f);
    fputs("db.test:*:*:*:secret\n*:*:*:*:wrong\n", f);
    assert_int_equal(fclose(f), 0);
    assert_int_equal(chmod(passfile, 0600), 0);
    setenv("PGPASSFILE", passfile, 1);
    kit.coordinator = world_coordinator_new(kit.world, "txcoordd", NULL);
    world_process_start_ready(kit.coordinator, NULL);
}

FIXTURE(tear_down)
{
    if (agent != NULL)
        assert_int_equal(world_process_stop(agent), 0);
    agent = NULL;
    close_sockets();
}

/* Starts an agent for a new resource. The settings have the server's port, unless they name another. */
__attribute__((format(printf, 2, 3))) static void serve(const struct world_server *s, const char *format, ...)
{
    static unsigned number;
    char settings[SETTINGS_SIZE], flag[2 * SETTINGS_SIZE], port[16] = "";
    va_list args;

    va_start(args, format);
    vsnprintf(settings, sizeof settings, format, args);
    va_end(args);
    if (strstr(format, "port=") == NULL)
        snprintf(port, sizeof port, "port=%u", world_server_port(s));
    snprintf(resource, sizeof resource, "db%u", ++number);
    snprintf(flag, sizeof flag, "--resource.%s=%s %s %s %s", resource, world_server_kind(s), settings, port,
             s == redis ? "" : "dbname=bank user=assent_agent");
    agent = world_agent_new(kit.world, resource, NULL, 0, WORLD_ARGS(flag));
    world_process_start(agent, NULL);
}

static void await_logged(const char *text)
{
    world_process_await(agent, text, KIT_SETTLE_MS);
}

static void assert_first_attempt_succeeds(void)
{
    await_logged("state=up");
    assert_false(world_process_logged(agent, "state=down"));
    kit_await_admin(&kit, WORLD_ARGS("resource", "test", resource), 0, "ok");
}

SUITE(.open = open_world, .tear_down = tear_down);

/* The agent */

TEST(test_silent_hosts_may_take_longer_than_one_login)
{
    for (char host[] = "127.0.0.2"; host[8] <= '8'; host[8]++)
        silence(host, world_server_port(pg));
    serve(pg, "host=127.0.0.2,127.0.0.3,127.0.0.4,127.0.0.5,127.0.0.6,127.0.0.7,127.0.0.8,db.test");
    assert_first_attempt_succeeds();
}

TEST(test_postgresql_finds_the_primary_behind_a_silent_host_and_a_standby)
{
    unsigned port = world_server_port(pg);

    silence("127.0.0.2", port);
    serve(pg, "host=127.0.0.2,db.test,db.test port=%u,%u,%u target_session_attrs=read-write", port,
          world_server_port(standby), port);
    assert_first_attempt_succeeds();
}

/* In any order, libpq tries every host for a standby before it accepts the primary. */
TEST(test_postgresql_may_shuffle_the_hosts)
{
    silence("127.0.0.2", world_server_port(pg));
    serve(pg, "host=127.0.0.2,db.test target_session_attrs=prefer-standby %s",
          PQlibVersion() >= 160000 ? "load_balance_hosts=random" : "");
    assert_first_attempt_succeeds();
}

TEST(test_postgresql_uses_the_name_for_certificate_and_password)
{
    silence("::1", world_server_port(pg));
    serve(pg, "host=db.test sslmode=verify-full sslrootcert=%s", ca);
    assert_first_attempt_succeeds();
}

TEST(test_postgresql_refuses_the_certificate_of_another_name)
{
    silence("::1", world_server_port(pg));
    serve(pg, "host=other.test sslmode=verify-full sslrootcert=%s", ca);
    await_logged("does not match host name");
    await_logged("no answer from ::1 port");
    assert_false(world_process_logged(agent, "reset by peer"));
}

TEST(test_a_silent_host_is_tried_again_if_the_other_is_a_standby)
{
    unsigned port = world_server_port(pg);
    struct tcp_proxy *back;

    silence("127.0.0.2", port);
    serve(pg, "host=db.test,db.test hostaddr=127.0.0.2,127.0.0.1 port=%u,%u", port, world_server_port(standby));
    await_logged("the server is a standby");
    close_sockets();
    back = tcp_proxy_new(
        &(struct tcp_proxy_options){.port = port, .target_port = port, .has_second_address = true});
    await_logged("state=up");
    tcp_proxy_free(back);
}

TEST(test_a_host_that_accepts_and_hangs_is_tried_last)
{
    assert_int_equal(listen(open_socket("::1", world_server_port(pg), true), SOMAXCONN), 0);
    serve(pg, "host=db.test");
    await_logged("failed: no answer");
    await_logged("state=up");
}

TEST(test_a_pooler_behind_a_silent_address)
{
    struct world_pooler pooler;

    world_server_let_in(pg, "host all assent_agent all trust");
    world_pooler_open(&pooler, pg, "pooler", "session", 1);
    silence("::1", pooler.port);
    serve(pg, "host=db.test port=%u", pooler.port);
    assert_first_attempt_succeeds();
    world_pooler_close(&pooler);
    world_server_let_in(pg, "host all assent_agent all scram-sha-256");
}

TEST(test_mariadb_behind_a_silent_address)
{
    silence("::1", world_server_port(maria));
    serve(maria, "host=db.test");
    assert_first_attempt_succeeds();
}

TEST(test_mariadb_uses_the_name_for_the_certificate)
{
    silence("::1", world_server_port(maria));
    serve(maria, "host=db.test ssl-ca=%s", ca);
    assert_first_attempt_succeeds();
}

TEST(test_mariadb_refuses_the_certificate_of_another_name)
{
    silence("::1", world_server_port(maria));
    serve(maria, "host=other.test ssl-ca=%s", ca);
    await_logged("no answer from ::1 port");
    await_logged("SSL");
    assert_false(world_process_logged(agent, "state=up"));
}

TEST(test_redis_tries_a_silent_address_last)
{
    struct pollfd listener = {.events = POLLIN};

    silence("::1", world_server_port(redis));
    serve(redis, "host=db.test");
    assert_first_attempt_succeeds();
    close_sockets();
    listener.fd = open_socket("::1", world_server_port(redis), true);
    assert_int_equal(listen(listener.fd, 1), 0);
    assert_true(world_redis_number(redis, "CLIENT KILL USER default") > 0);
    kit_await_admin(&kit, WORLD_ARGS("resource", "test", resource), 0, "ok");
    assert_int_equal(poll(&listener, 1, 0), 0);
}

/* libtx's second connections */

static void *mend_when_broken(void *proxy)
{
    for (unsigned ms = 0; ms < KIT_SETTLE_MS && !tcp_proxy_is_broken(proxy); ms++)
        world_sleep_ms(1);
    tcp_proxy_mend(proxy);
    return NULL;
}

/* Loses the COMMIT. No agent serves the resource, so only libtx's own connection can establish the outcome. */
static void assert_outcome_is_found(txn *t, struct tcp_proxy *proxy)
{
    struct tx_error e;
    pthread_t mender;
    int rc;

    silence("::1", tcp_proxy_port(proxy));
    tcp_proxy_break_at(proxy, "COMMIT", strlen("COMMIT"));
    assert_int_equal(pthread_create(&mender, NULL, mend_when_broken, proxy), 0);
    rc = txn_commit(t, TXN_COMPLETED, &e);
    pthread_join(mender, NULL);
    assert_int_equal(rc, TX_EROLLBACK);
    assert_true(tcp_proxy_connections(proxy) > 1);
    txn_free(t);
    tcp_proxy_free(proxy);
}

TEST(test_libtx_asks_postgresql_behind_a_silent_address)
{
    struct tcp_proxy *proxy = tcp_proxy_new(&(struct tcp_proxy_options){.target_port = world_server_port(pg)});
    tx_client *client = kit_default_client(&kit);
    txn *t = kit_begin(client);
    char settings[SETTINGS_SIZE];
    PGconn *conn;

    snprintf(settings, sizeof settings, "host=db.test port=%u dbname=bank user=app sslmode=disable",
             tcp_proxy_port(proxy));
    conn = PQconnectdb(settings);
    kit_enlist(t, "pg", conn);
    kit_exec(conn, "INSERT INTO accounts VALUES (1, 1)");
    assert_outcome_is_found(t, proxy);
    PQfinish(conn);
    tx_client_close(client);
}

static MYSQL *connect_to_mariadb(const struct tcp_proxy *proxy)
{
    MYSQL *conn = mysql_init(NULL);

    mysql_options(conn, MYSQL_OPT_SSL_VERIFY_SERVER_CERT, &(my_bool){0}); /* the proxy must see clear text */
    mysql_options(conn, MYSQL_OPT_SSL_ENFORCE, &(my_bool){0});
    assert_non_null(mysql_real_connect(conn, "db.test", "app", NULL, "bank", tcp_proxy_port(proxy), NULL, 0));
    return conn;
}

TEST(test_libtx_asks_mariadb_behind_a_silent_address)
{
    struct tcp_proxy *proxy =
        tcp_proxy_new(&(struct tcp_proxy_options){.target_port = world_server_port(maria)});
    tx_client *client = kit_default_client(&kit);
    txn *t = kit_begin(client);
    MYSQL *conn = connect_to_mariadb(proxy);

    assert_int_equal(txn_enlist_mariadb(t, "maria", conn, NULL), TX_OK);
    assert_int_equal(mysql_query(conn, "INSERT INTO accounts VALUES (1, 1)"), 0);
    assert_outcome_is_found(t, proxy);
    mysql_close(conn);
    tx_client_close(client);
}

TEST(test_libtx_reaches_mariadb_to_cancel_behind_a_silent_address)
{
    struct tcp_proxy *proxy =
        tcp_proxy_new(&(struct tcp_proxy_options){.target_port = world_server_port(maria)});
    MYSQL *conn = connect_to_mariadb(proxy);
    struct mariadb_cancel *cancel =
        mariadb_cancel_new(conn, &(struct mariadb_origin){.dialect = world_dialect()});

    silence("::1", tcp_proxy_port(proxy));
    mariadb_cancel_send(cancel, 0);
    assert_int_equal(tcp_proxy_connections(proxy), 2);
    mariadb_cancel_free(cancel);
    mysql_close(conn);
    tcp_proxy_free(proxy);
}
