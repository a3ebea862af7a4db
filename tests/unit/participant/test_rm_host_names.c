/* Tests of how both database drivers reach a server over TCP. The test answers the look-ups of names itself. */
#include <netinet/tcp.h>

#include "participant/postgresql/driver.h"
#include "participant/rm/lookup.h"
#include "tests/lib/test.h"
#include "tests/unit/participant/rm_kit.h"

static const struct kit_kind *const kinds[] = {&kit_pg, &kit_mariadb};

static struct rm_kit k;
static struct {
    void *request; /* NULL: no look-up is under way */
    rm_lookup_cb done;
    int deaf; /* a socket on 127.0.0.2 with the server's port, which refuses connections */
} x;

void rm_lookup_start(uv_loop_t *loop, const char *host, rm_lookup_cb done, void *arg)
{
    (void)loop;
    assert_string_equal(host, "localhost");
    assert_null(x.request);
    x.request = arg;
    x.done = done;
}

/* Answers the look-up with `n` addresses. The server's is at index `good`. */
static void answer_look_up(unsigned n, unsigned good)
{
    struct sockaddr_in at[RM_ADDRESS_LIMIT + 1];
    struct addrinfo found[RM_ADDRESS_LIMIT + 1];
    void *request = x.request;

    assert_non_null(request);
    for (unsigned i = 0; i < n; i++) {
        at[i] = (struct sockaddr_in){.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK + (i != good))}};
        found[i] = (struct addrinfo){.ai_addr = (struct sockaddr *)&at[i],
                                     .ai_addrlen = sizeof *at,
                                     .ai_next = i + 1 < n ? &found[i + 1] : NULL};
    }
    x.request = NULL;
    x.done(request, &(struct rm_lookup_result){n > 0 ? found : NULL, "unknown", true});
    kit_settle(&k);
}

static void begin(const struct kit_kind *kind, const char *where)
{
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK + 1)}};
    char settings[256];

    kit_serve(&k, kind, NULL);
    at.sin_port = htons((uint16_t)db_mock_listen_tcp(k.server));
    x.deaf = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(bind(x.deaf, (struct sockaddr *)&at, sizeof at), 0);
    snprintf(settings, sizeof settings, "%s port=%u user=agent dbname=bank %s", where, ntohs(at.sin_port),
             kind == &kit_pg ? "sslmode=disable gssencmode=disable" : "");
    assert_int_equal(kit_open(&k, settings, 4), TX_OK);
    kit_settle(&k);
}

/* Waits for the n-th report of the resource's status. */
static bool is_up(unsigned n)
{
    for (int i = 0; i < 3000 && k.reported < n; i++) {
        usleep(1000);
        kit_settle(&k);
    }
    assert_int_equal(k.reported, n);
    return k.up;
}

static void end(void)
{
    kit_end(&k);
    close(x.deaf);
}

TEST(test_a_name_is_asked_for_until_it_is_known)
{
    for (int i = 0; i < 2; i++) {
        begin(kinds[i], "host=localhost");
        answer_look_up(0, 0);
        assert_false(is_up(1));
        assert_string_equal(k.error, "its host name \"localhost\" cannot be resolved");
        kit_pass(&k, 250);
        assert_int_equal(db_mock_connections(k.server), 0);
        answer_look_up(1, 0);
        assert_true(is_up(2));
        assert_false(((struct rm_pool *)k.rm)->conns->awaits_name);
        end();
    }
}

TEST(test_postgresql_tries_eight_addresses)
{
    for (unsigned good = 7; good <= 8; good++) {
        begin(&kit_pg, "host=localhost hostaddr=''");
        answer_look_up(RM_ADDRESS_LIMIT + 1, good);
        assert_int_equal(is_up(1), good == 7);
        assert_int_equal(strstr(k.error, "127.0.0.2") != NULL, good == 8);
        if (k.up) /* libpq needs the name for the password file and the certificate */
            assert_string_equal(PQhost(((struct pg_conn *)pg_rm_of(k.rm)->pool.conns)->pg), "localhost");
        end();
    }
}

TEST(test_mariadb_tries_every_address_in_one_attempt)
{
    for (unsigned good = 2; good <= 3; good++) {
        begin(&kit_mariadb, "host=localhost");
        answer_look_up(3, good);
        assert_int_equal(is_up(1), good == 2);
        assert_int_equal(strstr(k.error, "127.0.0.2") != NULL, good == 3);
        end();
    }
}

/* Makes 127.0.0.2 drop every SYN, by filling its queue. The caller closes the returned socket. */
static int silence(void)
{
    struct sockaddr_in at;
    int filler = socket(AF_INET, SOCK_STREAM, 0);

    assert_int_equal(listen(x.deaf, 0), 0);
    assert_int_equal(getsockname(x.deaf, (struct sockaddr *)&at, &(socklen_t){sizeof at}), 0);
    assert_int_equal(connect(filler, (struct sockaddr *)&at, sizeof at), 0);
    return filler;
}

TEST(test_only_the_first_login_waits_for_a_silent_address)
{
    for (int i = 0; i < 2; i++) {
        struct rm_pool *pool;
        int filler;

        begin(kinds[i], "host=localhost");
        pool = (struct rm_pool *)k.rm;
        filler = silence();
        answer_look_up(2, 1);
        kit_pass(&k, DIAL_TURN_MS);
        assert_true(is_up(1));
        rm_pool_reset(pool, "reset");
        assert_false(is_up(2));
        kit_settle(&k);
        answer_look_up(2, 1);
        assert_true(is_up(3));
        close(filler);
        end();
    }
}

TEST(test_a_single_or_accepting_address_keeps_its_time)
{
    for (int i = 0; i < 4; i++) {
        bool accepts = i >= 2;
        int filler = -1;

        begin(kinds[i % 2], "host=localhost");
        if (accepts)
            assert_int_equal(listen(x.deaf, 1), 0);
        else
            filler = silence();
        answer_look_up(accepts ? 2 : 1, 1);
        kit_pass(&k, RM_CONNECT_TIMEOUT_MS - RM_TICK_MS);
        assert_int_equal(k.reported, 0);
        kit_pass(&k, RM_TICK_MS);
        assert_false(is_up(1));
        kit_assert_has(k.error, "127.0.0.2");
        if (!accepts)
            close(filler);
        end();
    }
}

TEST(test_a_late_answer_is_ignored)
{
    for (int i = 0; i < 2; i++) {
        begin(kinds[i], "host=localhost");
        kit_pass(&k, RM_CONNECT_TIMEOUT_MS);
        assert_false(is_up(1));
        answer_look_up(1, 0);
        kit_settle(&k);
        assert_int_equal(db_mock_connections(k.server), 0);
        end();
    }
}

TEST(test_later_connections_wait_for_the_same_look_up)
{
    for (int i = 0; i < 2; i++) {
        begin(kinds[i], "host=localhost");
        kit_pass(&k, RM_CONNECT_TIMEOUT_MS);
        assert_false(is_up(1));
        kit_pass(&k, 250);
        answer_look_up(1, 0);
        assert_true(is_up(2));
        end();
    }
}

static int socket_option(int level, int name)
{
    int value = -1;

    getsockopt(((struct rm_pool *)k.rm)->conns->fd, level, name, &value, &(socklen_t){sizeof value});
    return value;
}

/* Also checks the TCP options that detect a vanished server within half a minute. */
TEST(test_addresses_need_no_look_up)
{
    static const char *const places[] = {"host=127.0.0.1", "host=127.0.0.1", "host=127.0.0.2,127.0.0.1",
                                         "host=localhost hostaddr=127.0.0.1"};

    for (int i = 0; i < 4; i++) {
        begin(i == 0 ? &kit_mariadb : &kit_pg, places[i]);
        assert_null(x.request);
        assert_true(is_up(1));
        assert_int_equal(socket_option(SOL_SOCKET, SO_KEEPALIVE), 1);
        assert_int_equal(socket_option(IPPROTO_TCP, TCP_KEEPIDLE), 10);
        assert_int_equal(socket_option(IPPROTO_TCP, TCP_USER_TIMEOUT), 30000);
        end();
    }
}
