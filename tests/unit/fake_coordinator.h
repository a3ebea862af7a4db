/*
 * fake_coordinator: a minimal coordinator that runs in a thread of the test. It answers as the test specifies
 * and counts the requests. Each test starts its own.
 */
#ifndef ASSENT_FAKE_COORDINATOR_H
#define ASSENT_FAKE_COORDINATOR_H

#include <assert.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "libtx/shared/net/channel.h"
#include "libtx/shared/protocol/ranges.h"
#include "libtx/shared/protocol/wire.h"
#include "libtx/shared/protocol/wire_batch.h"

enum { FAKE_GROUP = 7, FAKE_SESSION = 11 };

struct fake_coordinator {
    /* Fills in the answer and says how often to send it. Runs in the fake's thread with the mutex held. */
    int (*answer)(struct fake_coordinator *k, const struct wire_message *in, struct wire_message *out);
    void *arg;
    uint8_t version;                         /* the version that its answers name; 0: WIRE_VERSION */
    const struct channel_security *security; /* NULL: clear text */
    char dir[64], address[100];
    struct channel channel;
    pthread_t thread;
    atomic_bool stop;
    /* Atomic, because a test reads them while the fake's thread may still serve a resend. */
    atomic_uint asked[WIRE_LAST + 1];
    atomic_uint messages;      /* one message may hold several requests */
    pthread_mutex_t mutex;     /* guards what follows */
    struct wire_decide decide; /* the last DECIDE; its pointers are no longer valid */
    struct ranges acknowledged, resolved;
    struct wire_scratch scratch;
};

static inline int fake_answer_well(const struct wire_message *in, struct wire_message *out)
{
    static const enum wire_type answers[] = {
        [WIRE_OPEN_SESSION] = WIRE_SESSION,   [WIRE_DECIDE] = WIRE_DECIDED,
        [WIRE_HEARTBEAT] = WIRE_HEARTBEAT_OK, [WIRE_CLOSE_SESSION] = WIRE_CLOSED,
        [WIRE_OUTCOME] = WIRE_OUTCOME_IS,     [WIRE_LOCK] = WIRE_LOCKED};

    assert(in->type <= WIRE_LOCK && answers[in->type] != 0);
    out->type = answers[in->type];
    if (out->type == WIRE_SESSION)
        out->session = (struct wire_session){.group = FAKE_GROUP, .session = FAKE_SESSION};
    if (out->type == WIRE_DECIDED)
        out->decided = (struct wire_decided){.verdict = in->decide.verdict, .completed = 1};
    if (out->type == WIRE_OUTCOME_IS)
        out->outcome_is.outcome = TX_OUTCOME_PENDING;
    if (out->type == WIRE_LOCKED)
        out->locked.state = LOCK_GONE;
    return 1;
}

static inline int fake_error(struct wire_message *out, int code, const char *leader)
{
    out->type = WIRE_ERROR;
    out->error = (struct wire_error){.code = code, .text = "as the test wants it", .leader = leader};
    return 1;
}

/* Returns the answer that names one agent. It is valid until this thread's next call. */
static inline struct wire_message fake_locate(const char *address, const uint8_t *key, const char *kind)
{
    static _Thread_local struct wire_located_agent agent;

    agent = (struct wire_located_agent){.address = address, .key = key, .weight = 1};
    return (struct wire_message){WIRE_LOCATED, .located = {.kind = kind, .n_agents = 1, .agents = &agent}};
}

static inline void fake_note_acks(struct fake_coordinator *k, const struct wire_acks *n)
{
    for (size_t i = 0; i < n->n_acknowledged; i++)
        ranges_add(&k->acknowledged, n->acknowledged[i].from, n->acknowledged[i].to);
    for (size_t i = 0; i < n->n_resolved; i++)
        ranges_add(&k->resolved, n->resolved[i].from, n->resolved[i].to);
}

/* Answers one request. `part` is the whole message, or one request of a batch. */
static inline void fake_serve_one(struct fake_coordinator *k, struct channel_message *m,
                                  const struct wire_batch_item *part)
{
    struct wire_message in, out;
    struct buf b, many;
    int times;

    memset(&out, 0, sizeof out);
    if (wire_decode(&in, part->data, part->len, &k->scratch, NULL) != TX_OK)
        abort();
    pthread_mutex_lock(&k->mutex);
    k->asked[in.type]++;
    if (in.type == WIRE_DECIDE)
        k->decide = in.decide;
    if (in.type == WIRE_DECIDE || in.type == WIRE_HEARTBEAT || in.type == WIRE_CLOSE_SESSION)
        fake_note_acks(k, in.type == WIRE_DECIDE ? &in.decide.acks : &in.heartbeat.acks);
    if (in.type == WIRE_RESOLVED) /* a leader never answers it */
        times = 0;
    else
        times = k->answer != NULL ? k->answer(k, &in, &out) : fake_answer_well(&in, &out);
    pthread_mutex_unlock(&k->mutex);
    buf_init(&b);
    buf_init(&many);
    if (times > 0 && wire_encode(&out, &b) != TX_OK)
        abort();
    if (times > 0 && k->version != 0)
        b.data[1] = k->version;
    wire_batch_begin(&many);
    wire_batch_add(&many, part->number, b.data, b.len);
    while (times-- > 0)
        (void)channel_reply(&k->channel, &m->origin, part->number == 0 ? b.data : many.data,
                            part->number == 0 ? b.len : many.len);
    buf_release(&b);
    buf_release(&many);
}

static inline void fake_serve(struct fake_coordinator *k, struct channel_message *m)
{
    struct wire_batch_item part = {0, m->data, m->len};
    struct wire_batch_reader many;

    k->messages++;
    if (!wire_batch_is(m->data, m->len)) {
        fake_serve_one(k, m, &part);
        return;
    }
    wire_batch_open(&many, m->data, m->len);
    while (wire_batch_next(&many, &part) == 1)
        fake_serve_one(k, m, &part);
}

static inline void *fake_run(void *arg)
{
    struct fake_coordinator *k = arg;
    struct pollfd fd = {channel_fd(&k->channel), POLLIN, 0};
    struct channel_message m;

    while (!atomic_load(&k->stop)) {
        (void)poll(&fd, 1, 5);
        while (channel_receive(&k->channel, &m) == 1) {
            fake_serve(k, &m);
            channel_release(&m);
        }
    }
    return NULL;
}

static inline void fake_listen(struct fake_coordinator *k)
{
    struct tx_error e;

    if (channel_listen(&k->channel, k->address, ROWS_LIMIT, k->security, &e) != TX_OK)
        abort();
    atomic_store(&k->stop, false);
    pthread_create(&k->thread, NULL, fake_run, k);
}

/* Stops the fake's thread but keeps its channel open, so that the test can receive and answer by itself. */
static inline void fake_stall(struct fake_coordinator *k)
{
    if (!atomic_exchange(&k->stop, true))
        pthread_join(k->thread, NULL);
}

static inline void fake_silence(struct fake_coordinator *k)
{
    fake_stall(k);
    channel_close(&k->channel);
}

static inline struct fake_coordinator *
fake_start_secure(const struct channel_security *security,
                  int (*answer)(struct fake_coordinator *, const struct wire_message *, struct wire_message *))
{
    struct fake_coordinator *k = calloc(1, sizeof *k);

    assert(k != NULL);
    k->answer = answer;
    pthread_mutex_init(&k->mutex, NULL);
    strcpy(k->dir, "/tmp/assent-kit-XXXXXX");
    if (mkdtemp(k->dir) == NULL)
        abort();
    snprintf(k->address, sizeof k->address, "ipc://%s/socket", k->dir);
    k->security = security;
    fake_listen(k);
    return k;
}

static inline struct fake_coordinator *
fake_start(int (*answer)(struct fake_coordinator *, const struct wire_message *, struct wire_message *))
{
    return fake_start_secure(NULL, answer);
}

static inline void fake_stop(struct fake_coordinator *k)
{
    char path[120];

    fake_silence(k);
    snprintf(path, sizeof path, "%s/socket", k->dir);
    (void)unlink(path);
    (void)rmdir(k->dir);
    ranges_release(&k->acknowledged);
    ranges_release(&k->resolved);
    pthread_mutex_destroy(&k->mutex);
    free(k);
}

#endif
