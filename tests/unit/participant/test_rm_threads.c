/* Tests of the drivers' threads: their limits while a look-up or a cancel hangs, and a failure to start one. */
#include <netdb.h>
#include <semaphore.h>

#include "libtx/shared/util/log.h"
#include "participant/postgresql/driver.h"
#include "participant/rm/login.h"
#include "participant/rm/pool_internal.h"
#include "tests/lib/test.h"
#include "tests/unit/participant/rm_kit.h"

static const struct kit_kind *const kinds[] = {&kit_pg, &kit_mariadb};

static struct rm_kit k;
static sem_t thawed;
static atomic_bool is_frozen;
static atomic_uint n_calls;

static void hang(void)
{
    n_calls++;
    if (!is_frozen)
        return;
    kit_n_hung++;
    sem_wait(&thawed);
}

/* It is exported, so that libuv and libpq call it too. */
__attribute__((visibility("default"))) int getaddrinfo(const char *name, const char *service,
                                                       const struct addrinfo *req, struct addrinfo **pai)
{
    (void)name;
    (void)service;
    (void)req;
    (void)pai;
    hang();
    return EAI_AGAIN;
}

int PQcancel(PGcancel *cancel, char *errbuf, int errbufsize)
{
    (void)cancel;
    snprintf(errbuf, (size_t)errbufsize, "%s", "");
    hang();
    return 1;
}

static void freeze(void)
{
    sem_init(&thawed, 0, 0);
    n_calls = 0;
    is_frozen = true;
}

static void thaw(void)
{
    is_frozen = false;
    for (; kit_n_hung > 0; kit_n_hung--)
        sem_post(&thawed);
    kit_settle(&k);
}

static struct rm_pool *pool(void)
{
    return (struct rm_pool *)k.rm;
}

TEST(test_a_name_that_hangs_holds_few_threads_and_gets_the_blame)
{
    static const struct {
        const struct kit_kind *kind;
        const char *settings, *error;
        unsigned n_threads;
    } rows[] = {{&kit_pg, "host=db1.test", "look-up of db1.test", 1},
                {&kit_mariadb, "host=db1.test user=agent", "look-up of db1.test", 1},
                {&kit_pg, "host=db1.test,db2.test", "look-up of its host name", RM_LOGIN_OWN_THREADS}};

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        freeze();
        kit_serve(&k, rows[i].kind, NULL);
        assert_int_equal(kit_open(&k, rows[i].settings, 4), TX_OK);
        kit_pass(&k, 200000);
        assert_int_equal(n_calls, rows[i].n_threads);
        assert_int_equal(k.reported, 1);
        kit_assert_has(k.error, rows[i].error);
        thaw();
        assert_int_equal(pool()->n_login_threads, 0);
        kit_end(&k);
    }
}

TEST(test_hung_cancels_leave_threads_for_the_next_server)
{
    enum { CONNECTIONS = 6, REQUESTS = 100 };
    struct pg_conn *c;

    kit_begin(&k, &kit_pg, CONNECTIONS, NULL);
    c = (struct pg_conn *)pool()->conns;
    freeze();
    for (unsigned server = 1; server <= 3; server++) {
        c->base.server.run = server;
        for (int i = 0; i < REQUESTS; i++)
            rm_pg_conn_cancel(c);
        kit_settle(&k);
        assert_int_equal(n_calls, PG_CANCEL_SHARED_THREADS +
                                      (server == 1 ? PG_CANCEL_THREADS_PER_SERVER : PG_CANCEL_THREADS));
    }
    thaw();
    assert_int_equal(n_calls, PG_CANCEL_SHARED_THREADS + PG_CANCEL_THREADS + CONNECTIONS);
    kit_end(&k);
}

TEST(test_a_closing_pool_sends_the_cancels_that_wait)
{
    kit_begin(&k, &kit_pg, 8, NULL);
    freeze();
    for (int i = 0; i < PG_CANCEL_SHARED_THREADS + 6; i++)
        rm_pg_conn_cancel((struct pg_conn *)pool()->conns);
    kit_settle(&k);
    assert_int_equal(n_calls, PG_CANCEL_SHARED_THREADS + PG_CANCEL_THREADS_PER_SERVER);
    kit_ops->close(k.rm, kit_closed, &k);
    kit_settle(&k);
    assert_int_equal(n_calls, PG_CANCEL_SHARED_THREADS + 6);
    thaw();
    kit_end(&k);
}

static void ignore_drop(struct rm_operation *op, int code, const char *text)
{
    (void)op;
    (void)code;
    (void)text;
}

TEST(test_a_burst_borrows_threads_and_returns_them)
{
    static struct rm_operation branches[100];

    for (int i = 0; i < 2; i++) {
        kit_begin(&k, kinds[i], RM_CONNECTIONS_MAX, NULL);
        db_mock_refuse(k.server, true);
        for (size_t b = 0; b < sizeof branches / sizeof *branches; b++) {
            branches[b] = (struct rm_operation){.is_long_running = true, .dropped = ignore_drop};
            rm_pool_submit(pool(), &branches[b]);
        }
        assert_true(kit_fire());
        assert_int_equal(pool()->n_opening, 100);
        assert_int_equal(pool()->n_login_threads, RM_LOGIN_OWN_THREADS + RM_LOGIN_SHARED_THREADS);
        kit_settle(&k);
        assert_int_equal(pool()->failures, 100);
        kit_end(&k);
    }
}

static void forbid_threads(pthread_attr_t *usual)
{
    pthread_attr_t impossible;

    pthread_getattr_default_np(usual);
    pthread_attr_init(&impossible);
    pthread_attr_setstacksize(&impossible, SIZE_MAX / 4);
    assert_int_equal(pthread_setattr_default_np(&impossible), 0);
}

static unsigned n_delayed, n_dropped;

static void count_warning(void *arg, const char *line)
{
    (void)arg;
    if (strstr(line, "error=\"cannot start a thread") == NULL)
        return;
    n_delayed += strstr(line, "event=cancel_delayed resource=") != NULL;
    n_dropped += strstr(line, "event=cancel_dropped resource=") != NULL;
}

TEST(test_a_cancel_waits_until_a_thread_can_start)
{
    pthread_attr_t usual;

    kit_begin(&k, &kit_pg, 4, NULL);
    n_calls = n_delayed = n_dropped = 0;
    log_divert(count_warning, NULL);
    for (int is_closing = 0; is_closing < 2; is_closing++) {
        forbid_threads(&usual);
        rm_pg_conn_cancel((struct pg_conn *)pool()->conns);
        kit_pass(&k, 3 * RM_TICK_MS);
        if (is_closing)
            kit_end(&k);
        pthread_setattr_default_np(&usual);
        if (!is_closing)
            kit_pass(&k, RM_TICK_MS);
        assert_int_equal(n_calls, 1);
        assert_int_equal(n_delayed, 1 + is_closing); /* one line for each request */
        assert_int_equal(n_dropped, is_closing);
    }
    log_divert(NULL, NULL);
}

TEST(test_a_thread_that_cannot_start_is_named)
{
    pthread_attr_t usual;

    for (int i = 0; i < 4; i++) {
        bool has_name = i >= 2;

        forbid_threads(&usual);
        kit_serve(&k, kinds[i % 2], NULL);
        assert_int_equal(kit_open(&k, has_name ? "host=db1.test user=agent" : NULL, 4), TX_OK);
        kit_settle(&k);
        pthread_setattr_default_np(&usual);
        kit_assert_has(k.error, "cannot start a thread");
        kit_pass(&k, RM_BACKOFF_MS);
        assert_int_equal(k.up, !has_name);
        kit_end(&k);
    }
}

TEST(test_a_login_without_a_thread_waits_for_that_of_another)
{
    struct rm_pool *p;
    unsigned n_conns;
    pthread_attr_t usual;

    for (int i = 0; i < 2; i++) {
        kit_begin(&k, kinds[i], 8, NULL);
        p = pool();
        rm_pool_dial(p, RM_FOR_WORK, (struct dial){0});
        forbid_threads(&usual);
        rm_pool_dial(p, RM_FOR_WORK, (struct dial){0});
        pthread_setattr_default_np(&usual);
        assert_int_equal(p->n_opening, 2);
        n_conns = p->n_conns;
        kit_settle(&k);
        assert_int_equal(p->n_opening, 0);
        assert_int_equal(p->n_conns, n_conns);
        kit_end(&k);
    }
}
