/* decisions: requests commits from several threads. Each has its own client, and keeps open as many calls as a
 * connection allows. */
#include "tests/lib/load/decisions.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "libtx/client/client.h"
#include "libtx/libtx.h"

enum { THREADS = 16, DEADLINE_MS = 60000, PULL_MS = 500 };

struct slot {
    struct rpc rpc;
    struct session_acks acks;
    struct txid id;
    double started;
    bool open;
};

/* What all threads share. */
struct run {
    const struct decisions_options *options;
    pthread_mutex_t lock;
    uint64_t begun, done;  /* protected by `lock`, as is `error` */
    struct tx_error error; /* the first error; its code is 0 if there was none */
};

struct worker {
    struct run *run;
    pthread_t thread;
    tx_client *client;
    struct waiter *waiter;
    struct slot slots[OUTSTANDING_LIMIT];
    unsigned n;
};

static double now(void)
{
    struct timespec t;

    clock_gettime(CLOCK_MONOTONIC, &t);
    return (double)t.tv_sec + (double)t.tv_nsec * 1e-9;
}

static void fail(struct run *r, const struct tx_error *e)
{
    pthread_mutex_lock(&r->lock);
    if (r->error.code == 0)
        r->error = *e;
    pthread_mutex_unlock(&r->lock);
}

/* Claims the next commit for the calling thread. Returns false if the run is over. */
static bool take_one(struct run *r)
{
    const struct decisions_options *o = r->options;
    bool stopped = o->stop != NULL && __atomic_load_n(o->stop, __ATOMIC_RELAXED);
    bool one;

    pthread_mutex_lock(&r->lock);
    one = !stopped && r->error.code == 0 && (o->count == 0 || r->begun < o->count);
    r->begun += one;
    pthread_mutex_unlock(&r->lock);
    return one;
}

static int ask(struct worker *w, struct slot *s, struct tx_error *e)
{
    static const struct branch_ref branches[2] = {
        {.number = 1,
         .kind = BRANCH_DIRECT,
         .resource = "bank_a",
         .evidence = "xid=1234567 sys=7580123456789012345 tli=1 lsn=1/16B3748"},
        {.number = 2,
         .kind = BRANCH_DIRECT,
         .resource = "bank_b",
         .evidence = "xid=1234568 sys=7580123456789054321 tli=1 lsn=2/2AF4C80"}};
    struct app_session *session = &w->client->session;
    struct wire_message m = {.type = WIRE_DECIDE};
    int rc = session_begin(session, SESSION_REQUIRED, 0, &s->id, e);

    if (rc != TX_OK)
        return rc;
    m.decide.id = s->id;
    m.decide.verdict = VERDICT_COMMIT;
    m.decide.wait = WAIT_DECIDED;
    m.decide.n_branches = 2;
    m.decide.branches = branches;
    session_acks_take(session, s->id.session, &s->acks, &m.decide.acks);
    s->started = now();
    rc = rpc_start(&s->rpc, w->client->rpcs, w->waiter, &m, NULL, clock_now_ms() + DEADLINE_MS, e);
    s->open = rc == TX_OK;
    if (!s->open)
        session_acks_missed(session, &s->acks);
    return rc;
}

/* Reads the decision, and reports both branches as committed. */
static int take_answer(struct worker *w, struct slot *s, struct tx_error *e)
{
    struct app_session *session = &w->client->session;
    const struct decisions_options *o = w->run->options;
    const struct wire_message *reply;
    double seconds = now() - s->started;
    int rc = rpc_result(&s->rpc, &reply, e);

    if (rc == TX_OK && reply->decided.verdict != VERDICT_COMMIT)
        rc = err_set(e, TX_EROLLBACK, "decided to roll back: %s",
                     reply->decided.reason != NULL ? reply->decided.reason : "");
    rpc_end(&s->rpc);
    s->open = false;
    if (rc != TX_OK) {
        session_acks_missed(session, &s->acks);
        return rc;
    }
    session_acks_delivered(session, &s->acks);
    session_over(session, &s->id, !o->unfinished);
    pthread_mutex_lock(&w->run->lock);
    w->run->done++;
    if (o->decided != NULL)
        o->decided(o->arg, seconds);
    pthread_mutex_unlock(&w->run->lock);
    return TX_OK;
}

/* Finishes answered calls and starts new ones. Returns the number of open calls, and sets *due_ms to the time
 * of the next check. */
static unsigned look_at_slots(struct worker *w, uint64_t *due_ms)
{
    struct tx_error e;
    unsigned open = 0;

    *due_ms = UINT64_MAX;
    for (unsigned i = 0; i < w->n; i++) {
        struct slot *s = &w->slots[i];

        if (s->open && rpc_step(&s->rpc) && take_answer(w, s, &e) != TX_OK)
            fail(w->run, &e);
        if (!s->open && take_one(w->run) && ask(w, s, &e) != TX_OK)
            fail(w->run, &e);
        if (!s->open)
            continue;
        open++;
        if (rpc_due_ms(&s->rpc) < *due_ms)
            *due_ms = rpc_due_ms(&s->rpc);
    }
    return open;
}

static void *work(void *arg)
{
    struct worker *w = arg;
    uint64_t due_ms;

    while (look_at_slots(w, &due_ms) > 0)
        rpcs_wait(w->client->rpcs, w->waiter, NULL, 0, due_ms);
    return NULL;
}

static int open_worker(struct worker *w, struct run *r, unsigned outstanding, struct tx_error *e)
{
    struct tx_client_options options = {.coordinators = r->options->coordinators,
                                        .application_name = "decisions"};
    int rc = tx_client_open(&w->client, &options, e);

    if (rc != TX_OK)
        return rc;
    w->run = r;
    w->n = outstanding;
    w->waiter = rpcs_waiter_take(w->client->rpcs);
    if (w->waiter == NULL || pthread_create(&w->thread, NULL, work, w) != 0) {
        rpcs_waiter_give(w->client->rpcs, w->waiter);
        tx_client_close(w->client);
        return err_set(e, TX_ENOMEM, "no thread");
    }
    return TX_OK;
}

/* Sends one PULL. The coordinator registers its resources at once, but would answer only if it had work. */
int decisions_report(const struct world *w, const struct wire_resource resources[2], struct tx_error *e)
{
    static uint64_t sent;
    const uint64_t number = ++sent;
    struct wire_message m = {.type = WIRE_PULL,
                             .pull = {.instance = 1,
                                      .number = number,
                                      .name = "decisions",
                                      .n_resources = 2,
                                      .resources = resources,
                                      .availability = {.renew_ms = 1000, .weight = 1}}};
    char identity[WORLD_PATH_SIZE];
    const struct client_settings settings = {.identity = world_identity(w, "agent", identity),
                                             .insecure = world_is_insecure(w)};
    const struct wire_message *reply;
    struct security security = {0};
    struct rpcs *rpcs = NULL;
    struct rpc rpc = {0};
    int rc = settings_security(&settings, &security, e);

    if (rc == TX_OK)
        rc = rpcs_new(&rpcs, world_coordinators(w), &security, e);
    if (rc == TX_OK)
        rc = rpc_sync(&rpc, rpcs, &m, NULL, clock_now_ms() + PULL_MS, &reply, e);
    rpc_end(&rpc);
    rpcs_free(rpcs);
    security_release(&security);
    return rc == TX_ETIMEOUT ? TX_OK : rc;
}

int decisions_register(const struct world *w, struct tx_error *e)
{
    static const struct wire_resource resources[2] = {{.name = "bank_a", .kind = "postgresql"},
                                                      {.name = "bank_b", .kind = "postgresql"}};

    return decisions_report(w, resources, e);
}

int decisions_run(const struct decisions_options *options, uint64_t *done, struct tx_error *e)
{
    struct run run = {.options = options, .lock = PTHREAD_MUTEX_INITIALIZER};
    struct worker *workers = calloc(THREADS, sizeof *workers);
    unsigned left = options->outstanding, n = 0, each;
    int rc = workers != NULL ? TX_OK : err_set(e, TX_ENOMEM, "out of memory");

    for (; rc == TX_OK && n < THREADS && left > 0; left -= each) {
        each = left < OUTSTANDING_LIMIT ? left : OUTSTANDING_LIMIT;
        rc = open_worker(&workers[n], &run, each, e);
        n += rc == TX_OK;
    }
    if (rc != TX_OK)
        fail(&run, e);
    for (unsigned i = 0; i < n; i++) {
        pthread_join(workers[i].thread, NULL);
        rpcs_waiter_give(workers[i].client->rpcs, workers[i].waiter);
        tx_client_close(workers[i].client);
    }
    free(workers);
    *done = run.done;
    if (run.error.code != 0 && e != NULL)
        *e = run.error;
    return run.error.code;
}
