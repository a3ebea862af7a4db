/* test_rpc: libtx's requests, over real sockets, to coordinators that lose, duplicate or delay answers, are
 * not the leader, or are down. */
#include <arpa/inet.h>
#include <netdb.h>
#include <netinet/in.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <nanomsg/nn.h>
#include <nanomsg/reqrep.h>

#include "libtx/client/requests/rpc_internal.h"
#include "tests/lib/test.h"
#include "tests/unit/fake_coordinator.h"
#include "tests/unit/libtx/stepped_call_kit.h"

enum {
    THREADS = 12,
    CALLS = 150,
    PATIENCE_MS = 20000,
    MANY = 3 * OUTSTANDING_LIMIT,
    SLOW_LOOK_UP_MS = 2500,
    SLOW_BYTES = 65536,
    SLOW_MS = 50,
    LARGE = 15 << 20
};

static const char *nowhere = "ipc:///tmp/assent-kit-nobody-listens-here";

static struct wire_message question(uint64_t sequence)
{
    struct wire_message m = {.type = WIRE_OUTCOME};

    m.outcome.id = (struct txid){FAKE_GROUP, FAKE_SESSION, sequence, 1};
    return m;
}

/* Sends one request and returns its result. */
static int ask(const char *coordinators, unsigned patience_ms, struct tx_error *e)
{
    struct wire_message m = question(2);
    const struct wire_message *reply = NULL;
    struct rpcs *cs;
    struct rpc rpc;
    int rc;

    assert_int_equal(rpcs_new(&cs, coordinators, NULL, e), TX_OK);
    rc = rpc_sync(&rpc, cs, &m, NULL, clock_now_ms() + patience_ms, &reply, e);
    if (rc == TX_OK)
        assert_int_equal(reply->outcome_is.outcome, 2);
    rpc_end(&rpc);
    rpcs_free(cs);
    return rc;
}

static int ask_one(struct rpcs *cs, const struct wire_message *m, struct tx_error *e)
{
    const struct wire_message *reply;
    struct rpc rpc;
    int rc = rpc_sync(&rpc, cs, m, NULL, clock_now_ms() + 3000, &reply, e);

    rpc_end(&rpc);
    return rc;
}

static int echo(struct fake_coordinator *k, const struct wire_message *in, struct wire_message *out)
{
    (void)k;
    fake_answer_well(in, out);
    out->outcome_is.outcome = (uint8_t)(in->outcome.id.sequence % 4);
    return 1;
}

static int echo_second(struct fake_coordinator *k, const struct wire_message *in, struct wire_message *out)
{
    echo(k, in, out);
    return k->asked[WIRE_OUTCOME] > 1;
}

static int mute(struct fake_coordinator *k, const struct wire_message *in, struct wire_message *out)
{
    (void)k;
    (void)in;
    (void)out;
    return 0;
}

static int follow(struct fake_coordinator *k, const struct wire_message *in, struct wire_message *out)
{
    (void)in;
    return fake_error(out, TX_ENOTLEADER, k->arg);
}

static int elected_at_last(struct fake_coordinator *k, const struct wire_message *in, struct wire_message *out)
{
    return k->asked[WIRE_OUTCOME] < 5 ? fake_error(out, TX_ENOTLEADER, NULL) : echo(k, in, out);
}

static int busy_at_first(struct fake_coordinator *k, const struct wire_message *in, struct wire_message *out)
{
    return k->asked[WIRE_OUTCOME] < 4 ? fake_error(out, TX_EBUSY, NULL) : echo(k, in, out);
}

static int refuse(struct fake_coordinator *k, const struct wire_message *in, struct wire_message *out)
{
    (void)k;
    (void)in;
    return fake_error(out, TX_ENOTFOUND, NULL);
}

/* Redirects the first four requests to the old leader, then answers as the new leader. */
static int elected_in_its_place(struct fake_coordinator *k, const struct wire_message *in,
                                struct wire_message *out)
{
    return k->asked[WIRE_OUTCOME] < 5 ? fake_error(out, TX_ENOTLEADER, k->arg) : echo(k, in, out);
}

/* Stops the clock, and starts a request from a new client. */
static struct rpcs *start_stepped(struct rpc *rpc, const char *coordinators)
{
    struct wire_message m = question(2);
    struct rpcs *cs;

    stepped_stop_clock();
    assert_int_equal(rpcs_new(&cs, coordinators, NULL, NULL), TX_OK);
    stepped_start(rpc, cs, &m, NULL);
    return cs;
}

TEST(asks_again_when_an_answer_is_lost, .tear_down = stopped_clock_end)
{
    struct fake_coordinator *k = fake_start(echo_second);
    struct rpc rpc;
    struct rpcs *cs = start_stepped(&rpc, k->address);

    assert_true(rpc.sent);
    stopped_clock_move(240);
    assert_false(stepped_turn(&rpc));
    assert_false(rpc.sent_before);
    stopped_clock_move(1000);
    assert_int_equal(stepped_finish(&rpc, NULL), TX_OK);
    assert_int_equal(k->asked[WIRE_OUTCOME], 2);
    rpcs_free(cs);
    fake_stop(k);
}

/* A coordinator whose network is cut: it sends nanomsg's greeting, then stays silent and keeps its connections
 * open. With `slow`, it is an agent that reads only SLOW_BYTES every SLOW_MS. */
struct cut_off {
    bool slow;
    int listener;
    char address[64];
    atomic_uint connections;
    int open[64];
    pthread_t thread;
};

static void read_slowly(const struct cut_off *c)
{
    static char some[SLOW_BYTES];
    struct pollfd p = {.fd = c->listener, .events = POLLIN};

    while (c->slow && poll(&p, 1, SLOW_MS) == 0) {
        for (unsigned i = 0; i < c->connections; i++)
            (void)recv(c->open[i], some, sizeof some, MSG_DONTWAIT);
    }
}

static void *cut_off_run(void *arg)
{
    static const char greeting[8] = {0, 'S', 'P', 0, 0, NN_REP, 0, 0};
    struct cut_off *c = arg;
    int s;

    for (;;) {
        read_slowly(c);
        if (c->connections == 64 || (s = accept(c->listener, NULL, NULL)) < 0)
            return NULL;
        if (send(s, greeting, sizeof greeting, MSG_NOSIGNAL) == sizeof greeting)
            c->open[c->connections++] = s;
    }
}

static void cut_off_start(struct cut_off *c)
{
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof at;
    int buffer = SLOW_BYTES;

    c->connections = 0;
    c->listener = socket(AF_INET, SOCK_STREAM, 0);
    setsockopt(c->listener, SOL_SOCKET, SO_RCVBUF, &buffer, sizeof buffer);
    assert_int_equal(bind(c->listener, (struct sockaddr *)&at, size), 0);
    assert_int_equal(listen(c->listener, 8), 0);
    assert_int_equal(getsockname(c->listener, (struct sockaddr *)&at, &size), 0);
    snprintf(c->address, sizeof c->address, "tcp://127.0.0.1:%u", ntohs(at.sin_port));
    assert_int_equal(pthread_create(&c->thread, NULL, cut_off_run, c), 0);
}

static void cut_off_stop(struct cut_off *c)
{
    shutdown(c->listener, SHUT_RDWR);
    pthread_join(c->thread, NULL);
    for (unsigned i = 0; i < c->connections; i++)
        close(c->open[i]);
    close(c->listener);
}

static atomic_uint looked_up; /* before the first answer; a silent server's name is looked up again later */
static atomic_bool has_resolved;

/* Overrides the C library's function with a slow look-up, as when the first name server does not answer. */
int getaddrinfo(const char *restrict name, const char *restrict service, const struct addrinfo *restrict hints,
                struct addrinfo **restrict out)
{
    struct sockaddr_in *in = calloc(1, sizeof *in);

    (void)service;
    (void)hints;
    assert_string_equal(name, "coordinator.example");
    if (!has_resolved) {
        looked_up++;
        usleep(SLOW_LOOK_UP_MS * 1000);
        has_resolved = true;
    }
    in->sin_family = AF_INET;
    in->sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    *out = calloc(1, sizeof **out);
    **out = (struct addrinfo){.ai_family = AF_INET, .ai_addrlen = sizeof *in, .ai_addr = (struct sockaddr *)in};
    return 0;
}

void freeaddrinfo(struct addrinfo *list)
{
    free(list->ai_addr);
    free(list);
}

/* A name look-up is not restarted, even if it takes longer than a coordinator may stay silent. */
TEST(waits_for_a_slow_look_up)
{
    char address[64];
    struct cut_off c = {.slow = false};
    struct tx_error e;

    cut_off_start(&c);
    snprintf(address, sizeof address, "tcp://coordinator.example%s", strrchr(c.address, ':'));
    assert_int_equal(ask(address, SLOW_LOOK_UP_MS + 1000, &e), TX_ETIMEOUT); /* the request was sent */
    assert_int_equal(looked_up, 1);
    cut_off_stop(&c);
}

/* The connection may be dead, and TCP would find out after minutes. */
TEST(dials_the_silent_anew)
{
    struct cut_off c = {.slow = false};
    struct tx_error e;

    cut_off_start(&c);
    assert_int_equal(ask(c.address, 6000, &e), TX_ETIMEOUT);
    cut_off_stop(&c);
    assert_in_range(c.connections, 2, 10);
}

/* Sending a large statement is not restarted, even if it takes longer than an agent may stay silent. */
TEST(lets_a_large_message_take_its_time)
{
    struct wire_message m = {.type = WIRE_EXEC, .exec = {.id = question(1).outcome.id, .branch = 1}};
    const struct wire_message *reply;
    struct cut_off c = {.slow = true};
    char *text = malloc(LARGE + 1);
    struct rpc_server *agent;
    struct waiter *w;
    struct rpcs *cs;
    struct rpc rpc;
    struct tx_error e;

    memset(text, 'x', LARGE);
    text[LARGE] = '\0';
    m.exec.resource = "r";
    m.exec.statement = text;
    cut_off_start(&c);
    assert_int_equal(rpcs_new(&cs, nowhere, NULL, &e), TX_OK);
    assert_int_equal(rpcs_agent(cs, c.address, NULL, &agent, &e), TX_OK);
    w = rpcs_waiter_take(cs);
    assert_int_equal(rpc_start(&rpc, cs, w, &m, agent, clock_now_ms() + 6500, &e), TX_OK);
    rpcs_lock(cs);
    rpc.chunk.kind = CHUNK_NONE; /* as after CHUNK_FULL, which makes the client send the statement whole */
    rpcs_unlock(cs);
    while (!rpc_step(&rpc))
        rpcs_wait(cs, w, NULL, 0, rpc_due_ms(&rpc));
    assert_int_equal(rpc_result(&rpc, &reply, &e), TX_ETIMEOUT);
    assert_int_equal(c.connections, 1);
    rpc_end(&rpc);
    rpcs_waiter_give(cs, w);
    rpcs_free(cs);
    cut_off_stop(&c);
    free(text);
}

/* The client goes to the leader before a resend is due. */
TEST(follows_to_the_leader, .tear_down = stopped_clock_end)
{
    struct fake_coordinator *leader = fake_start(echo), *follower = fake_start(follow);
    struct rpcs *cs;
    struct rpc rpc;

    follower->arg = leader->address;
    cs = start_stepped(&rpc, follower->address);
    while (!stepped_turn(&rpc) && (cs->n_servers < 2 || !channel_connected(&cs->servers[1]->channel)))
        ;
    stopped_clock_move(200);
    assert_int_equal(stepped_finish(&rpc, NULL), TX_OK);
    assert_int_equal(leader->asked[WIRE_OUTCOME], 1);
    rpcs_free(cs);
    fake_stop(follower);
    fake_stop(leader);
}

TEST(waits_for_an_election)
{
    struct fake_coordinator *k = fake_start(elected_at_last);
    struct tx_error e;

    assert_int_equal(ask(k->address, 3000, &e), TX_OK);
    fake_stop(k);
}

/* The leader is frozen, but the other nodes still redirect to it. The client keeps asking them instead. */
TEST(leaves_a_silent_leader_alone)
{
    struct fake_coordinator *frozen = fake_start(mute), *a = fake_start(elected_in_its_place),
                            *b = fake_start(follow);
    char list[512];
    struct tx_error e;

    a->arg = b->arg = frozen->address;
    snprintf(list, sizeof list, "%s,%s,%s", frozen->address, a->address, b->address);
    assert_int_equal(ask(list, 5000, &e), TX_OK);
    assert_int_equal(frozen->asked[WIRE_OUTCOME], 1);
    fake_stop(frozen);
    fake_stop(a);
    fake_stop(b);
}

/* The leader is gone and the next nodes do not know the new one, so the client must try the whole list. The
 * test uses heartbeats, because outcome look-ups rotate through the nodes anyway. */
TEST(asks_all_when_the_leader_is_gone)
{
    struct wire_message beat = {.type = WIRE_HEARTBEAT, .heartbeat.session = FAKE_SESSION};
    struct fake_coordinator *old = fake_start(NULL), *k[4];
    char list[800];
    struct rpcs *cs;
    struct tx_error e;

    for (int i = 0; i < 4; i++)
        k[i] = fake_start(i < 3 ? follow : NULL);
    snprintf(list, sizeof list, "%s,%s,%s,%s,%s,%s", old->address, k[0]->address, nowhere, k[1]->address,
             k[2]->address, k[3]->address);
    assert_int_equal(rpcs_new(&cs, list, NULL, &e), TX_OK);
    assert_int_equal(ask_one(cs, &beat, &e), TX_OK);
    fake_stop(old);
    assert_int_equal(ask_one(cs, &beat, &e), TX_OK);
    /* Two nodes keep redirecting to a dead one. */
    k[2]->answer = NULL;
    k[3]->answer = follow;
    k[3]->arg = k[0]->arg = (void *)nowhere;
    assert_int_equal(ask_one(cs, &beat, &e), TX_OK);
    rpcs_free(cs);
    for (int i = 0; i < 4; i++)
        fake_stop(k[i]);
}

static void *many_asks(void *arg)
{
    struct rpcs *cs = arg;

    for (uint64_t i = 1; i <= CALLS; i++) {
        struct wire_message m = question(i);
        const struct wire_message *reply;
        struct rpc rpc;

        if (rpc_sync(&rpc, cs, &m, NULL, clock_now_ms() + 10000, &reply, NULL) != TX_OK ||
            reply->outcome_is.outcome != i % 4)
            abort();
        rpc_end(&rpc);
    }
    return NULL;
}

/* Outcome look-ups go to each coordinator in turn, because followers can answer them too. */
TEST(spreads_questions_for_outcomes)
{
    struct fake_coordinator *k[3] = {fake_start(echo), fake_start(echo), fake_start(follow)};
    char list[512];
    struct rpcs *cs;
    struct tx_error e;

    k[2]->arg = k[0]->address;
    snprintf(list, sizeof list, "%s,%s,%s", k[0]->address, k[1]->address, k[2]->address);
    assert_int_equal(rpcs_new(&cs, list, NULL, &e), TX_OK);
    many_asks(cs);
    for (int i = 0; i < 3; i++)
        assert_in_range(k[i]->asked[WIRE_OUTCOME], CALLS / 6, CALLS);
    rpcs_free(cs);
    for (int i = 0; i < 3; i++)
        fake_stop(k[i]);
}

TEST(survives_two_who_send_it_to_each_other)
{
    struct fake_coordinator *a = fake_start(follow), *b = fake_start(follow);
    struct tx_error e;

    a->arg = b->address;
    b->arg = a->address;
    assert_int_equal(ask(a->address, 300, &e), TX_ETIMEOUT);
    assert_in_range(a->asked[WIRE_OUTCOME], 1, 60);
    assert_non_null(strstr(e.msg, "does not lead"));
    fake_stop(a);
    fake_stop(b);
}

TEST(passes_over_who_is_not_there)
{
    struct fake_coordinator *k = fake_start(echo);
    char list[256];
    struct tx_error e;

    snprintf(list, sizeof list, "%s,%s", nowhere, k->address);
    assert_int_equal(ask(list, 3000, &e), TX_OK);
    fake_stop(k);
}

TEST(distinguishes_unsent_from_unanswered)
{
    struct fake_coordinator *k = fake_start(mute);
    struct tx_error e;

    assert_int_equal(ask(nowhere, 100, &e), TX_EUNREACHABLE);
    assert_non_null(strstr(e.msg, nowhere));
    assert_non_null(strstr(e.msg, "cannot be reached"));
    assert_non_null(strstr(e.msg, "check txcoordd and the firewall"));
    assert_int_equal(ask(k->address, 400, &e), TX_ETIMEOUT);
    assert_non_null(strstr(e.msg, "no answer"));
    fake_stop(k);
}

TEST(knows_passing_errors_from_final_ones)
{
    struct fake_coordinator *busy = fake_start(busy_at_first), *no = fake_start(refuse);
    struct tx_error e;

    assert_int_equal(ask(busy->address, 3000, &e), TX_OK);
    assert_int_equal(ask(no->address, 3000, &e), TX_ENOTFOUND);
    assert_int_equal(no->asked[WIRE_OUTCOME], 1);
    assert_string_equal(e.msg, "as the test wants it");
    fake_stop(busy);
    fake_stop(no);
}

TEST(refuses_bad_addresses)
{
    struct rpcs *cs;
    struct tx_error e;

    assert_int_equal(rpcs_new(&cs, "", NULL, &e), TX_EINVAL);
    assert_int_equal(rpcs_new(&cs, " , ", NULL, &e), TX_EINVAL);
    assert_int_equal(rpcs_new(&cs, "localhost:7401", NULL, &e), TX_EINVAL);
}

/* Loses every 97th answer and duplicates every fourth. */
static int unreliable(struct fake_coordinator *k, const struct wire_message *in, struct wire_message *out)
{
    unsigned n = k->asked[WIRE_OUTCOME];

    echo(k, in, out);
    return n % 97 == 0 ? 0 : n % 4 == 0 ? 2 : 1;
}

TEST(gives_every_thread_its_own_answer)
{
    struct fake_coordinator *k = fake_start(unreliable);
    pthread_t threads[THREADS];
    struct rpcs *cs;
    struct tx_error e;

    assert_int_equal(rpcs_new(&cs, k->address, NULL, &e), TX_OK);
    for (int i = 0; i < THREADS; i++)
        pthread_create(&threads[i], NULL, many_asks, cs);
    for (int i = 0; i < THREADS; i++)
        pthread_join(threads[i], NULL);
    rpcs_free(cs);
    fake_stop(k);
}

/* Calls beyond a connection's limit wait their turn, and all are answered. */
TEST(keeps_within_the_limit)
{
    static struct rpc rpcs[MANY];
    struct fake_coordinator *k = fake_start(mute);
    struct waiter *w;
    struct rpcs *cs;
    struct tx_error e;
    size_t done = 0;

    assert_int_equal(rpcs_new(&cs, k->address, NULL, &e), TX_OK);
    w = rpcs_waiter_take(cs);
    for (uint64_t i = 0; i < MANY; i++) {
        struct wire_message m = question(i + 1);

        assert_int_equal(rpc_start(&rpcs[i], cs, w, &m, NULL, clock_now_ms() + 10000, &e), 0);
        if (i == 0)
            rpcs_wait(cs, w, NULL, 0, clock_now_ms() + 100); /* lets the connection come up */
    }
    rpcs_wait(cs, w, NULL, 0, clock_now_ms() + 100);
    pthread_mutex_lock(&k->mutex);
    assert_in_range(k->asked[WIRE_OUTCOME], 1, OUTSTANDING_LIMIT);
    k->answer = echo;
    pthread_mutex_unlock(&k->mutex);
    while (done < MANY) {
        rpcs_wait(cs, w, NULL, 0, clock_now_ms() + 50);
        done = 0;
        for (size_t i = 0; i < MANY; i++)
            done += rpc_step(&rpcs[i]);
    }
    for (size_t i = 0; i < MANY; i++)
        rpc_end(&rpcs[i]);
    rpcs_waiter_give(cs, w);
    rpcs_free(cs);
    fake_stop(k);
}

/* Answers each heartbeat with a list of two nodes: this one, and an address that changes every time. */
static int lead_many(struct fake_coordinator *k, const struct wire_message *in, struct wire_message *out)
{
    static char gone[64];
    static const char *list[2];

    if (in->type != WIRE_HEARTBEAT)
        return echo(k, in, out);
    snprintf(gone, sizeof gone, "%s-%u", nowhere, k->asked[WIRE_HEARTBEAT]);
    list[0] = k->address;
    list[1] = gone;
    *out = (struct wire_message){.type = WIRE_HEARTBEAT_OK, .heartbeat_ok.nodes = {.n = 2, .addresses = list}};
    return 1;
}

static void await_asked(struct fake_coordinator *k, unsigned n)
{
    for (int i = 0; i < countdown_patience(PATIENCE_MS) && k->asked[WIRE_OUTCOME] < n; i++)
        usleep(1000);
    assert_int_equal(k->asked[WIRE_OUTCOME], n);
}

/* Waits until the connection is up and the call has been sent. */
static void await_sent(struct rpc *c, struct rpcs *cs, struct waiter *w)
{
    for (int i = 0; i < countdown_patience(PATIENCE_MS) / 10 && !c->sent; i++) {
        rpcs_wait(cs, w, NULL, 0, clock_now_ms() + 10);
        assert_false(rpc_step(c));
    }
    assert_true(c->sent);
}

/* A call without a waiter does not count against OUTSTANDING_LIMIT. A call that ends unanswered frees its
 * slot. */
TEST(a_call_without_a_waiter_needs_no_slot)
{
    static struct rpc rpcs[OUTSTANDING_LIMIT], unawaited;
    struct fake_coordinator *k = fake_start(mute);
    struct wire_message m = question(7);
    struct tx_error e;
    struct waiter *w;
    struct rpcs *cs;

    assert_int_equal(rpcs_new(&cs, k->address, NULL, &e), TX_OK);
    w = rpcs_waiter_take(cs);
    for (unsigned i = 0; i < OUTSTANDING_LIMIT; i++) {
        assert_int_equal(rpc_start(&rpcs[i], cs, w, &m, NULL, clock_now_ms() + 10000, &e), 0);
        if (i == 0)
            await_sent(&rpcs[0], cs, w);
    }
    await_asked(k, OUTSTANDING_LIMIT);
    pthread_mutex_lock(&k->mutex);
    k->answer = echo;
    pthread_mutex_unlock(&k->mutex);
    assert_int_equal(rpc_start(&unawaited, cs, NULL, &m, NULL,
                               clock_now_ms() + (uint64_t)countdown_patience(PATIENCE_MS), &e),
                     0);
    await_asked(k, OUTSTANDING_LIMIT + 1);
    while (!rpc_step(&unawaited))
        rpcs_wait(cs, w, NULL, 0, clock_now_ms() + 5);
    assert_int_equal(unawaited.error.code, TX_OK);
    rpc_end(&unawaited);
    for (size_t i = 0; i < OUTSTANDING_LIMIT; i++)
        rpc_end(&rpcs[i]);
    assert_int_equal(ask_one(cs, &m, &e), TX_OK);
    await_asked(k, OUTSTANDING_LIMIT + 2);
    rpcs_waiter_give(cs, w);
    rpcs_free(cs);
    fake_stop(k);
}

static int answer_beats(struct fake_coordinator *k, const struct wire_message *in, struct wire_message *out)
{
    return in->type == WIRE_HEARTBEAT ? echo(k, in, out) : mute(k, in, out);
}

/* A heartbeat is sent at once, even when unanswered calls fill all slots and others are queued. */
TEST(what_frees_others_waits_for_no_place)
{
    static struct rpc rpcs[OUTSTANDING_LIMIT + 1];
    struct wire_message m = question(7), beat = {.type = WIRE_HEARTBEAT, .heartbeat.session = FAKE_SESSION};
    struct fake_coordinator *k = fake_start(answer_beats);
    struct tx_error e;
    struct waiter *w;
    struct rpcs *cs;

    assert_int_equal(rpcs_new(&cs, k->address, NULL, &e), TX_OK);
    w = rpcs_waiter_take(cs);
    for (unsigned i = 0; i <= OUTSTANDING_LIMIT; i++) {
        assert_int_equal(rpc_start(&rpcs[i], cs, w, &m, NULL, clock_now_ms() + 10000, &e), 0);
        if (i == 0)
            await_sent(&rpcs[0], cs, w);
    }
    assert_int_equal(rpcs[OUTSTANDING_LIMIT].state, RPC_QUEUED);
    assert_int_equal(ask_one(cs, &beat, &e), TX_OK);
    assert_int_equal(rpcs[OUTSTANDING_LIMIT].state, RPC_QUEUED);
    for (size_t i = 0; i <= OUTSTANDING_LIMIT; i++)
        rpc_end(&rpcs[i]);
    rpcs_waiter_give(cs, w);
    rpcs_free(cs);
    fake_stop(k);
}

/* A call without a waiter that starts while the coordinator is down is sent as soon as there is a
 * connection. */
TEST(a_call_without_a_waiter_is_sent_on_connect)
{
    struct fake_coordinator *k = fake_start(echo);
    struct wire_message m = question(7);
    static struct rpc unawaited;
    struct tx_error e;
    struct waiter *w;
    struct rpcs *cs;

    fake_silence(k);
    assert_int_equal(rpcs_new(&cs, k->address, NULL, &e), TX_OK);
    w = rpcs_waiter_take(cs);
    assert_int_equal(rpc_start(&unawaited, cs, NULL, &m, NULL, clock_now_ms() + 10000, &e), 0);
    rpcs_wait(cs, w, NULL, 0, clock_now_ms() + 50);
    assert_false(rpc_step(&unawaited));
    fake_listen(k);
    while (!rpc_step(&unawaited))
        rpcs_wait(cs, w, NULL, 0, clock_now_ms() + 5);
    assert_int_equal(unawaited.error.code, TX_OK);
    assert_int_equal(k->asked[WIRE_OUTCOME], 1);
    rpc_end(&unawaited);
    rpcs_waiter_give(cs, w);
    rpcs_free(cs);
    fake_stop(k);
}

/* Nodes come and go over the years, so the client drops those that are neither configured nor listed any
 * more. */
TEST(forgets_who_is_gone)
{
    struct wire_message beat = {.type = WIRE_HEARTBEAT, .heartbeat.session = FAKE_SESSION}, m = question(2);
    struct fake_coordinator *first = fake_start(lead_many), *second = fake_start(echo);
    struct rpcs *cs;
    struct tx_error e;

    assert_int_equal(rpcs_new(&cs, first->address, NULL, &e), TX_OK);
    for (int i = 0; i < 3 * COORDINATOR_LIMIT; i++)
        assert_int_equal(ask_one(cs, &beat, &e), TX_OK);
    pthread_mutex_lock(&first->mutex);
    first->arg = second->address;
    first->answer = follow;
    pthread_mutex_unlock(&first->mutex);
    assert_int_equal(ask_one(cs, &m, &e), TX_OK);
    assert_int_equal(second->asked[WIRE_OUTCOME], 1);
    /* The configured node stays, although the second node's list omits it. */
    second->answer = lead_many;
    assert_int_equal(ask_one(cs, &beat, &e), TX_OK);
    first->answer = echo;
    fake_stop(second);
    assert_int_equal(ask_one(cs, &m, &e), TX_OK);
    rpcs_free(cs);
    fake_stop(first);
}

static int refuse_version(struct fake_coordinator *k, const struct wire_message *in, struct wire_message *out)
{
    (void)k;
    (void)in;
    *out = (struct wire_message){WIRE_ERROR, .error = {.code = TX_EPROTO, .text = "upgrade the server"}};
    return 1;
}

TEST(test_only_a_majority_of_another_version_ends_a_request)
{
    struct fake_coordinator *missed = fake_start(refuse_version), *also_missed = fake_start(refuse_version);
    struct fake_coordinator *leader = fake_start(elected_at_last);
    struct tx_error e;
    char list[400];

    snprintf(list, sizeof list, "%s,%s,%s", missed->address, nowhere, leader->address);
    assert_int_equal(ask(list, PATIENCE_MS, &e), TX_OK);
    snprintf(list, sizeof list, "%s,%s,%s", missed->address, nowhere, also_missed->address);
    assert_int_equal(ask(list, PATIENCE_MS, &e), TX_EPROTO);
    assert_non_null(strstr(e.msg, "upgrade the server"));
    fake_stop(missed);
    fake_stop(also_missed);
    fake_stop(leader);
}
