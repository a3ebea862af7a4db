/* Tests of the pool that both database drivers share, with a driver that only notes what the pool asks of it:
 * "+2" opens the second connection, "-2" closes it, "a@2" starts operation a on it, and "a:…" drops the
 * operation. */
#include <fcntl.h>

#include "participant/rm/pool.h"
#include "tests/lib/kits/dial_kit.h"
#include "tests/lib/test.h"
#include "tests/unit/broken_kit.h"
#include "tests/unit/participant/rm_kit.h"

struct noted_conn {
    struct rm_conn base;
    unsigned number;
    bool dirty;
};

static struct rm_kit k;
static struct {
    struct rm_pool pool;
    struct rm_pool_ops ops;
    struct noted_conn *conns[32]; /* by number */
    unsigned opened, ticks, polled;
    bool grows;                          /* the driver wants a connection for each waiting operation */
    struct rm_operation operations[128]; /* by letter */
} x;

static void note_connect(struct rm_conn *c)
{
    x.conns[++x.opened] = (struct noted_conn *)c;
    x.conns[x.opened]->number = x.opened;
    kit_log(&k, "+%u ", x.opened);
}

static void note_disconnect(struct rm_conn *c, char why[TEXT_LIMIT + 1])
{
    (void)why;
    x.conns[((struct noted_conn *)c)->number] = NULL;
    kit_log(&k, "-%u ", ((struct noted_conn *)c)->number);
}

/* Only operation z accepts a dirty connection. */
static bool note_suits(struct rm_conn *c, const struct rm_operation *op)
{
    if (!((struct noted_conn *)c)->dirty || op == &x.operations['z'])
        return true;
    kit_log(&k, "clean%u ", ((struct noted_conn *)c)->number);
    rm_conn_enter(c, RM_CONN_CLEANING);
    return false;
}

static void note_start(struct rm_conn *c)
{
    kit_log(&k, "%c@%u ", (int)(c->op - x.operations), ((struct noted_conn *)c)->number);
}

static unsigned note_wanted(struct rm_pool *p, unsigned works)
{
    return x.grows ? works + p->queue.n_short : 0;
}

static enum rm_refusal classify(const char *why)
{
    return strcmp(why, "full") == 0 ? RM_REFUSAL_SERVER_FULL : RM_REFUSAL_OTHER;
}

static void note_tick(struct rm_pool *p)
{
    (void)p;
    x.ticks++;
}

static void note_destroy(struct rm_pool *p)
{
    assert_int_equal(p->open_handles, 0);
    kit_log(&k, "destroyed ");
}

static void note_status(void *arg, bool up, const char *error)
{
    kit_log(arg, "%s%s ", up ? "up" : "down:", up ? "" : error);
}

static void note_dropped(struct rm_operation *op, int code, const char *text)
{
    const char *name = code == TX_EBUSY          ? "busy"
                       : code == TX_EROLLBACK    ? "rollback"
                       : code == TX_EUNREACHABLE ? "unreachable"
                       : code == TX_EUNKNOWN     ? "unknown"
                                                 : "other";

    kit_log(&k, "%c:%s(%.15s) ", (int)(op - x.operations), name, text);
}

static void pass_time(uint64_t ms)
{
    uint64_t end = kit_clock.now + ms;

    do {
        kit_advance(end);
        while (kit_fire())
            uv_run(&k.loop, UV_RUN_NOWAIT);
    } while (kit_clock.now < end);
}

/* Advances the clock by `ms`, compares the log with `expected`, and clears it. */
static void expect_after(uint64_t ms, const char *expected)
{
    pass_time(ms);
    assert_string_equal(k.log, expected);
    k.log[0] = '\0';
}

static void expect(const char *expected)
{
    expect_after(0, expected);
}

static struct rm_conn *conn(unsigned number)
{
    assert_non_null(x.conns[number]);
    return &x.conns[number]->base;
}

/*
 * Submits an operation for each character. A digit is a branch's work, which holds its connection. A capital
 * has priority, and w may wait for a lock.
 */
static void submit(const char *letters)
{
    for (; *letters != '\0'; letters++) {
        struct rm_operation *op = &x.operations[(unsigned char)*letters];

        *op = (struct rm_operation){.is_long_running = *letters <= '9',
                                    .may_wait = *letters == 'w',
                                    .first = *letters >= 'A' && *letters <= 'Z',
                                    .dropped = note_dropped};
        rm_pool_submit(&x.pool, op);
    }
}

static int open_pool(unsigned connections)
{
    const struct rm_options options = {
        .loop = &k.loop, .connections = connections, .status = note_status, .arg = &k};

    return rm_pool_open(&x.pool, &x.ops, &options, &k.e);
}

/* Opens a pool with a limit of four connections, and `idle` idle ones. */
static void begin(unsigned idle)
{
    memset(&x, 0, sizeof x);
    memset(&k, 0, sizeof k);
    memset(kit_clock.timers, 0, sizeof kit_clock.timers);
    x.ops = (struct rm_pool_ops){sizeof(struct noted_conn),
                                 0,
                                 "all taken",
                                 note_connect,
                                 NULL,
                                 note_disconnect,
                                 note_suits,
                                 note_start,
                                 note_wanted,
                                 NULL,
                                 NULL,
                                 classify,
                                 note_tick,
                                 note_destroy,
                                 0};
    uv_loop_init(&k.loop);
    assert_int_equal(open_pool(4), TX_OK);
    expect("+1 ");
    x.grows = true;
    for (unsigned i = 1; i <= idle; i++) {
        submit((char[]){(char)('a' + i), '\0'});
        kit_fire();
        rm_conn_ready(conn(i));
        kit_fire();
    }
    x.grows = false;
    for (unsigned i = 1; i <= idle; i++)
        rm_conn_enter(conn(i), RM_CONN_IDLE);
    k.log[0] = '\0';
    expect("");
}

static void end(void)
{
    if (!x.pool.closing)
        rm_pool_close(&x.pool, kit_closed, &k);
    k.log[0] = '\0';
    expect_after(20, "destroyed ");
    assert_true(k.closed);
    assert_int_equal(uv_loop_close(&k.loop), 0);
}

/* Lets the first connection finish n operations. */
static void serve(int n)
{
    while (n-- > 0) {
        kit_fire();
        rm_conn_enter(conn(1), RM_CONN_IDLE);
    }
}

TEST(test_awaited_jobs_go_first_in_their_order)
{
    begin(1);
    submit("rsAB");
    assert_string_equal(k.log, ""); /* no operation starts inside rm_pool_submit() */
    serve(1);
    submit("tC");
    serve(2);
    submit("D");
    serve(4);
    expect("A@1 B@1 C@1 D@1 r@1 s@1 t@1 ");
    end();
}

TEST(test_works_and_other_jobs_take_turns)
{
    begin(2);
    submit("yz");
    expect("y@1 z@2 ");
    rm_conn_enter(conn(1), RM_CONN_IDLE);
    submit("abcd12");
    serve(6);
    expect("1@1 +3 a@1 2@1 b@1 c@1 d@1 ");
    end();
}

TEST(test_works_leave_two_connections_free)
{
    begin(4);
    submit("12345");
    expect("1@1 2@2 ");
    rm_conn_enter(conn(1), RM_CONN_PARKED);
    submit("a");
    expect("a@3 ");
    rm_pool_withdraw(&x.pool, &x.operations['4']);
    expect("4:rollback(rolled back whi) ");
    rm_conn_start(conn(1), &x.operations['p']);
    rm_conn_enter(conn(1), RM_CONN_IDLE);
    expect("p@1 3@1 ");
    rm_conn_close(conn(2), TX_ETOOBIG, "large");
    expect("-2 2:other(large) 5@4 ");
    end();
}

TEST(test_nothing_that_may_wait_for_a_lock_takes_the_spare)
{
    begin(1);
    submit("w1a");
    expect("a@1 +2 ");
    rm_conn_ready(conn(2));
    expect("w@2 +3 ");
    rm_conn_enter(conn(1), RM_CONN_IDLE);
    expect("");
    rm_conn_ready(conn(3));
    expect("1@1 ");
    rm_conn_lost(conn(3), "ended");
    expect("-3 +4 ");
    end();
}

TEST(test_the_invariants_notice_a_taken_spare)
{
    begin(2);
    submit("1");
    expect("1@1 ");
    submit("w");
    assert_breaks(rm_queue_remove(&x.pool.queue, &x.operations['w']), "n_free >= 2");
    assert_breaks(rm_conn_start(conn(2), &x.operations['w']), "n_free >= 2");
    end();
}

TEST(test_the_invariants_notice_a_branch_on_a_reserved_connection)
{
    begin(4);
    submit("123");
    expect("1@1 2@2 ");
    assert_breaks(rm_queue_remove(&x.pool.queue, &x.operations['3']), "RM_RESERVED");
    end();
}

TEST(test_jobs_that_need_a_refused_login_fail)
{
    begin(1);
    submit("w1");
    expect("+2 ");
    rm_conn_lost(conn(2), "full");
    expect_after(RM_REFUSED_WAIT_MS - 1, "-2 +3 ");
    rm_conn_lost(conn(3), "full");
    expect_after(1, "-3 w:unreachable(full) 1:unreachable(full) ");
    submit("a");
    expect("a@1 ");
    end();
}

TEST(test_a_branch_waits_for_the_connection_of_any_other_job)
{
    begin(2);
    submit("w1");
    expect("w@1 +3 ");
    rm_conn_lost(conn(3), "full");
    expect_after(RM_REFUSED_WAIT_MS - 1, "-3 +4 ");
    rm_conn_lost(conn(4), "full");
    expect_after(1, "-4 ");
    rm_conn_enter(conn(1), RM_CONN_IDLE);
    expect("1@1 ");
    end();
}

TEST(test_a_reconnect_uses_an_old_connection_only_while_the_server_is_full)
{
    begin(2);
    rm_pool_reconnect((struct rm *)&x.pool);
    submit("a");
    expect("-2 +3 ");
    rm_conn_lost(conn(3), "full");
    expect("-3 a@1 ");
    rm_conn_enter(conn(1), RM_CONN_IDLE);
    expect_after(RM_BACKOFF_MS, "+4 ");
    rm_conn_ready(conn(4));
    expect("-1 ");
    rm_pool_reconnect((struct rm *)&x.pool);
    submit("b");
    expect("+5 ");
    rm_conn_lost(conn(5), "off");
    expect("-5 -4 +6 ");
    rm_conn_lost(conn(6), "off");
    expect("-6 down:off b:unreachable(off) ");
    end();
}

static void note_login(void *arg, enum rm_outcome outcome, const char *why, const char *remedy)
{
    (void)why;
    (void)remedy;
    kit_log(arg, "login:%s ", outcome == RM_DONE ? "done" : outcome == RM_UNKNOWN ? "unknown" : "failed");
}

TEST(test_a_trial_login_leaves_the_pool_as_it_was)
{
    begin(1);
    rm_pool_try_login((struct rm *)&x.pool, note_login, &k);
    expect("+2 ");
    rm_conn_ready(conn(2));
    expect("login:done -2 ");
    rm_pool_try_login((struct rm *)&x.pool, note_login, &k);
    expect_after(RM_LOGIN_MS, "+3 login:unknown ");
    end();
}

TEST(test_it_opens_what_jobs_can_use)
{
    begin(0);
    x.grows = true;
    submit("123");
    expect(""); /* one at a time, until the server has answered */
    rm_conn_ready(conn(1));
    expect("up +2 +3 ");
    submit("abc");
    expect("a@1 +4 ");
    rm_conn_lost(conn(4), "no slot");
    expect_after(249, "-4 "); /* the resource is still up, and the operations wait */
    expect_after(1, "+5 ");
    rm_conn_lost(conn(5), "no slot");
    rm_conn_ready(conn(2));
    expect("-5 1@2 +6 ");
    end();
}

TEST(test_pauses_grow_up_to_five_seconds)
{
    static const unsigned pauses[] = {250, 500, 1000, 2000, 4000, 5000, 5000};
    char text[32];

    begin(0);
    for (unsigned i = 1; i <= 7; i++) {
        rm_conn_lost(conn(i), "off");
        snprintf(text, sizeof text, "-%u %s", i, i == 1 ? "down:off " : "");
        expect_after(pauses[i - 1] - 1, text);
        snprintf(text, sizeof text, "+%u ", i + 1);
        expect_after(1, text);
    }
    rm_conn_ready(conn(8));
    rm_conn_lost(conn(8), "crash");
    expect("up -8 +9 ");
    rm_conn_lost(conn(9), "off");
    expect_after(250, "-9 down:off +10 ");
    rm_conn_lost(conn(10), "starting");
    expect("-10 down:starting ");
    end();
}

/* The pause after a refused connection must not delay the discovery that the server is gone. */
TEST(test_the_last_connection_is_replaced_at_once)
{
    begin(1);
    x.grows = true;
    submit("ab");
    expect("a@1 +2 ");
    rm_conn_lost(conn(2), "no slot");
    expect("-2 ");
    rm_conn_lost(conn(1), "crash");
    expect("-1 a:unknown(crash) +3 ");
    rm_conn_lost(conn(3), "off");
    expect("-3 down:off b:unreachable(off) ");
    end();
}

TEST(test_no_job_waits_for_a_server_that_is_down)
{
    begin(0);
    submit("1A");
    rm_conn_lost(conn(1), "off");
    expect("-1 down:off A:unreachable(off) 1:unreachable(off) ");
    submit("B");
    expect("B:unreachable(off) ");
    assert_int_equal(x.pool.queue.n_waiting + x.pool.queue.n_short, 0);
    end();
}

TEST(test_time_limits)
{
    begin(0);
    expect_after(9999, "");
    expect_after(1, "-1 down:connection lost ");
    assert_int_equal(x.ticks, 40);
    end();
    begin(4);
    expect_after(1000, "");
    rm_conn_enter(conn(3), RM_CONN_CLEANING);
    rm_conn_enter(conn(4), RM_CONN_PARKED);
    submit("1a2");
    expect_after(9999, "1@1 a@2 ");
    expect_after(1, "-3 ");
    expect_after(49999, "");
    expect_after(1, "-2 a:unknown(connection lost) +5 ");
    rm_conn_ready(conn(5));
    x.ops.wait_ms = 70000;
    submit("3");
    expect_after(9999, "");
    expect_after(1, "2:busy(all taken) ");
    end();
}

/* The server is frozen, so the login neither succeeds nor fails in time. */
TEST(test_a_resource_that_is_down_is_not_called_busy)
{
    begin(0);
    x.ops.wait_ms = RM_CONNECT_TIMEOUT_MS / 2;
    rm_conn_lost(conn(1), "off");
    expect_after(RM_BACKOFF_MS, "-1 down:off +2 ");
    submit("1");
    expect_after(x.ops.wait_ms, "1:unreachable(off) ");
    end();
}

TEST(test_unfit_connections_get_no_job)
{
    begin(4);
    x.conns[1]->dirty = x.conns[2]->dirty = x.conns[4]->dirty = true;
    submit("za");
    expect("z@1 clean2 a@3 clean4 ");
    rm_conn_break(conn(3));
    assert_string_equal(k.log, "");
    expect("-3 a:unknown(connection lost) ");
    end();
}

TEST(test_closing_answers_all_and_waits_for_threads)
{
    begin(1);
    submit("a");
    expect("a@1 ");
    submit("b1");
    x.pool.open_handles++;
    rm_pool_close(&x.pool, kit_closed, &k);
    expect_after(1000, "-1 a:unknown(the agent stops) b:unreachable() 1:unreachable() ");
    x.pool.open_handles--;
    end();
}

TEST(test_number_of_connections)
{
    begin(0);
    end();
    uv_loop_init(&k.loop);
    assert_int_equal(open_pool(3), TX_EINVAL);
    assert_int_equal(open_pool(257), TX_EINVAL);
    assert_string_equal(k.e.msg, "257 connections; from 4 to 256 are possible");
    assert_int_equal(open_pool(256), TX_OK);
    end();
}

static void note_polled(uv_poll_t *handle, int status, int events)
{
    (void)status;
    (void)events;
    x.polled += handle->data == conn(1);
}

static bool is_polled(void)
{
    x.polled = 0;
    uv_run(&k.loop, UV_RUN_NOWAIT);
    return x.polled == 1;
}

/* A client library may replace its socket while connecting, and the new one may reuse the descriptor. */
TEST(test_it_follows_the_socket)
{
    int a[2], b[2];

    begin(0);
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, a), 0);
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, b), 0);
    assert_int_equal(write(b[1], "x", 1), 1);
    assert_false(rm_socket_watch(conn(1), -1, UV_READABLE, note_polled));
    assert_true(rm_socket_watch(conn(1), a[0], UV_READABLE, note_polled));
    assert_int_equal(fcntl(a[0], F_GETFD), FD_CLOEXEC);
    assert_false(is_polled());
    assert_true(rm_socket_watch(conn(1), b[0], UV_READABLE, note_polled));
    assert_true(is_polled());
    rm_socket_pause(conn(1));
    assert_false(is_polled());
    assert_true(rm_socket_watch(conn(1), b[0], UV_READABLE, note_polled));
    assert_true(is_polled());
    end();
    for (int i = 0; i < 2; i++) {
        close(a[i]);
        close(b[i]);
    }
}

/* A rollback can arrive between the pool's rejection of a work and the turn that answers it. */
TEST(test_a_rejected_work_can_be_withdrawn)
{
    begin(0);
    submit("12");
    rm_conn_lost(conn(1), "off");
    rm_pool_withdraw(&x.pool, &x.operations['1']);
    expect("-1 down:off 1:unreachable(off) 2:unreachable(off) ");
    assert_int_equal(x.pool.queue.n_waiting, 0);
    end();
}

/* A full pooler answers the login, perhaps within the same millisecond, and then lets the session wait. */
TEST(test_a_full_pooler_is_not_silent)
{
    struct rm_gate gate = {.generation = 1, .standing = STANDING_PRIMARY};

    begin(1);
    x.pool.options.gate = &gate;
    x.grows = true;
    submit("ab");
    expect("a@1 +2 ");
    rm_conn_heard(conn(2));
    expect_after(RM_CONNECT_TIMEOUT_MS + 2 * RM_TICK_MS, "-2 +3 ");
    end();
}

/* With several addresses, logins fail before they time out. A busy connection must not keep the resource up. */
TEST(test_a_server_at_a_silent_address_goes_down)
{
    struct rm_gate gate = {.generation = 1, .standing = STANDING_PRIMARY};
    struct dial login = {.has_several = has_several, .present = {"127.0.0.2", 1}};

    begin(0);
    conn(1)->dial.present = login.present;
    rm_conn_ready(conn(1));
    expect("up ");
    x.pool.options.gate = &gate;
    rm_conn_heard(conn(1));
    submit("a");
    expect("a@1 ");
    expect_after(RM_PROBE_MS + DIAL_TURN_MS, "+2 ");
    dial_give_up(&login);
    rm_conn_lost(conn(2), "no answer");
    expect_after(RM_CONNECT_TIMEOUT_MS - DIAL_TURN_MS - RM_TICK_MS, "-2 +3 ");
    expect_after(RM_TICK_MS, "down:connection lost: the server, or a proxy in front of it, does not answer -1 "
                             "a:unknown(connection lost) ");
    end();
}

static void note_probe(struct rm_conn *c)
{
    kit_log(&k, "probe%u ", ((struct noted_conn *)c)->number);
}

/* Like begin(). The first probe is due after RM_PROBE_MS. */
static void begin_probing(unsigned idle)
{
    static struct rm_gate gate;

    gate = (struct rm_gate){.generation = 1, .standing = STANDING_PRIMARY};
    begin(idle);
    x.pool.options.gate = &gate;
    x.pool.probed_ms = rm_pool_now(&x.pool);
    x.ops.probe = note_probe;
}

TEST(test_a_warm_pool_tries_its_other_addresses_after_one_probe)
{
    for (int n_addresses = 1; n_addresses <= 2; n_addresses++) {
        begin_probing(4);
        x.ops.has_several_addresses = n_addresses > 1 ? has_several : NULL;
        expect_after(RM_PROBE_MS, "probe1 ");
        rm_conn_heard(conn(1));
        rm_conn_enter(conn(1), RM_CONN_IDLE);
        expect_after(RM_PROBE_MS, "probe1 ");
        expect_after(RM_PROBE_MS, n_addresses > 1 ? "+5 probe2 " : "probe2 ");
        end();
    }
}

static bool note_look_up(void *c)
{
    kit_log(&k, "look_up%u ", ((struct noted_conn *)c)->number);
    return false;
}

TEST(test_an_unanswered_probe_looks_a_single_address_up_once)
{
    begin_probing(4);
    x.ops.has_several_addresses = note_look_up;
    expect_after(2 * RM_PROBE_MS, "probe1 look_up1 probe2 ");
    end();
}

/* A firewall has forgotten the pool's connections, while new logins work. */
TEST(test_a_trial_login_is_no_sign_of_life_for_old_connections)
{
    begin_probing(4);
    x.ops.has_several_addresses = has_several;
    expect_after(RM_PROBE_MS + RM_UNANSWERED_MS, "probe1 +5 ");
    assert_int_equal(conn(5)->dial.pace, DIAL_QUICK);
    rm_conn_heard(conn(5));
    expect_after(RM_CONNECT_TIMEOUT_MS - RM_UNANSWERED_MS - RM_TICK_MS, "probe2 probe3 probe4 ");
    expect_after(RM_TICK_MS, "down:connection lost: the server, or a proxy in front of it, does not answer "
                             "-1 -2 -3 -4 ");
    end();
}

/* The operator's logins take the place of the pool's own, which would have shown that the server is alive. */
TEST(test_an_operators_login_keeps_a_branch_beside_a_stalled_connection)
{
    static const unsigned login_times_ms[] = {0, RM_LOGIN_MS + RM_TICK_MS};

    for (size_t i = 0; i < sizeof login_times_ms / sizeof *login_times_ms; i++) {
        begin_probing(2);
        submit("1");
        expect("1@1 ");
        while (x.conns[2] != NULL) {
            rm_pool_try_login((struct rm *)&x.pool, note_login, &k);
            pass_time(login_times_ms[i]);
            rm_conn_heard(conn(x.opened));
            rm_conn_ready(conn(x.opened));
            pass_time(RM_PROBE_MS / 2);
        }
        assert_non_null(x.conns[1]);
        assert_true(x.pool.up);
        end();
    }
}

/* Fails a login after it has left a silent address. */
static void fail_after_silence(unsigned number, struct dial_address silent)
{
    dial_give_up(&(struct dial){.has_several = has_several, .present = silent});
    conn(number)->dial.n_silent = 1;
    conn(number)->dial.passed_slots = UINT64_MAX;
    rm_conn_lost(conn(number), "standby");
}

TEST(test_branches_wait_for_a_patient_login_to_their_server)
{
    const struct dial_address primary = {"127.0.0.2", 2};

    begin(1);
    conn(1)->dial.present = primary;
    submit("1");
    expect_after(DIAL_TURN_MS, "+2 ");
    fail_after_silence(2, primary);
    expect_after(RM_BACKOFF_MS, "-2 +3 +4 ");
    fail_after_silence(4, primary);
    expect_after(RM_TICK_MS, "-4 ");
    assert_ptr_equal(x.pool.patient, conn(3));
    rm_conn_ready(conn(3));
    expect("1@1 ");
    end();
}

TEST(test_another_silent_address_does_not_delay_a_refusal)
{
    begin(1);
    conn(1)->dial.present = (struct dial_address){"127.0.0.2", 3};
    submit("1");
    expect_after(DIAL_TURN_MS + 1, "+2 ");
    fail_after_silence(2, (struct dial_address){"127.0.0.2", 4});
    expect_after(RM_TICK_MS - 1, "-2 1:unreachable(standby) ");
    end();
}

TEST(test_a_patient_login_ends_when_another_address_has_answered)
{
    const struct dial_address former = {"127.0.0.2", 5};

    begin(0);
    fail_after_silence(1, former);
    expect_after(RM_BACKOFF_MS, "-1 down:standby +2 +3 ");
    conn(2)->dial.present = former;
    rm_conn_ready(conn(3));
    expect("-2 up ");
    end();
}

enum { IDLE_MS = 10000 };

/* Opens a pool with an idle timeout, which has just needed all four connections. */
static void begin_after_burst(void)
{
    begin(4);
    x.pool.options.idle_timeout_ms = IDLE_MS;
    submit("abcd");
    expect("a@1 b@2 c@3 d@4 ");
    for (unsigned i = 1; i <= 4; i++)
        rm_conn_enter(conn(i), RM_CONN_IDLE);
}

TEST(test_without_an_idle_timeout_all_connections_stay)
{
    begin(4);
    expect_after(3600000, "");
    end();
}

TEST(test_an_idle_pool_keeps_only_the_spare)
{
    begin_after_burst();
    expect_after(IDLE_MS - 1, "");
    rm_conn_enter(conn(1), RM_CONN_CLEANING); /* as for a probe */
    expect_after(1, "-2 -3 -4 ");
    rm_conn_enter(conn(1), RM_CONN_IDLE);
    expect_after(3600000, "");
    end();
}

TEST(test_a_pool_shrinks_under_a_trickle)
{
    begin_after_burst();
    for (int i = 0; i < 10; i++) {
        submit("1");
        expect("1@1 ");
        rm_conn_enter(conn(1), RM_CONN_IDLE);
        expect_after(IDLE_MS / 2, i == 1 ? "-3 -4 " : "");
    }
    expect_after(IDLE_MS / 2, "-2 ");
    end();
}

TEST(test_the_idle_timeout_leaves_parked_connections_and_the_drivers_own)
{
    begin_after_burst();
    x.ops.n_kept = 1;
    rm_conn_enter(conn(4), RM_CONN_PARKED);
    expect_after(3600000, "-3 ");
    end();
}

TEST(test_a_new_connection_stays_for_the_idle_timeout_even_if_unused)
{
    begin_after_burst();
    expect_after(IDLE_MS, "-2 -3 -4 ");
    x.grows = true;
    submit("ab");
    expect("a@1 +5 ");
    rm_conn_enter(conn(1), RM_CONN_IDLE);
    expect("b@1 ");
    rm_conn_enter(conn(1), RM_CONN_IDLE);
    rm_conn_ready(conn(5));
    expect_after(IDLE_MS - 1, "");
    expect_after(1, "-5 ");
    end();
}
