/* call: see call.h. This file sends requests, takes answers, and manages the life of one call. */
#include "libtx/calls/call_inside.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "libtx/shared/wire/wire_many.h"

enum {
    CALL_FIRST_PAUSE_MS = 250, /* resend after so long without an answer; doubled up to the next value */
    CALL_LAST_PAUSE_MS = 1000,
    CALL_LARGE = 1 << 18,       /* a request of so many bytes is not resent so soon, … */
    CALL_LARGE_PAUSE_MS = 4000, /* … but after this: it arrives unless the connection breaks */
    CALL_LOOK_MS = 50,          /* how often a waiting call checks its connection */
    CALL_SHORT_MS = 5,          /* no leader, or the leader is too busy: ask again after this time, … */
    CALL_ELECTION_MS = 40,      /* … doubled up to this */
    CALL_UNREACHABLE_MS = 25,   /* no peer is connected: try again after this time */
    CALL_DENIED_MS = 1200,      /* a client that was accepted before gives up only after so long a rejection */
    CALL_STRANGER_MS = 50,      /* time between two questions whether an agent has a new key */
    REDIRECT_LIMIT = 4,         /* redirects followed at once; after more, the call waits for the election */
    RECEIVE_LIMIT = 256,        /* messages taken from one socket before the others get their turn */
};

uint64_t call_now_ms(void)
{
    struct timespec t;

    clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * 1000 + (uint64_t)t.tv_nsec / 1000000;
}

int calls_new(struct calls **out, const char *coordinators, const struct security *security, struct tx_error *e)
{
    struct calls *cs = calloc(1, sizeof *cs);
    int rc;

    if (cs == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    pthread_mutex_init(&cs->mutex, NULL);
    TAILQ_INIT(&cs->asleep);
    TAILQ_INIT(&cs->idle);
    buf_init(&cs->many);
    cs->security = security;
    believed_init(&cs->believed, security);
    rc = calls_dial(cs, coordinators, e);
    if (rc != TX_OK) {
        calls_free(cs);
        return rc;
    }
    cs->leader = cs->peers[0];
    cs->turn = cs->peers[call_now_ms() % cs->n_peers]; /* so that not all clients begin with the same one */
    *out = cs;
    return TX_OK;
}

void calls_free(struct calls *cs)
{
    if (cs == NULL)
        return;
    for (size_t i = 0; i < cs->n_peers; i++) {
        channel_close(&cs->peers[i]->channel);
        free(cs->peers[i]);
    }
    waiters_free(&cs->idle);
    buf_release(&cs->many);
    pthread_mutex_destroy(&cs->mutex);
    free(cs);
}

/* sending */

static bool call_takes_place(const struct call *c)
{
    return !c->aside && !c->frees;
}

/* Gives back the call's place, if it has one, and sends the calls that waited for a place. */
static void call_leave(struct call *c, uint64_t now)
{
    struct peer *p = c->at;

    c->at = NULL;
    if (p == NULL)
        return;
    if (c->queued)
        TAILQ_REMOVE(&p->queue, c, queue);
    else if (c->gathered)
        TAILQ_REMOVE(&p->gathered, c, queue);
    else if (call_takes_place(c))
        p->outstanding--;
    c->queued = c->gathered = false;
    while (p->outstanding < OUTSTANDING_LIMIT && (c = TAILQ_FIRST(&p->queue)) != NULL) {
        TAILQ_REMOVE(&p->queue, c, queue);
        c->queued = false;
        c->at = NULL;
        call_place(c, p, now);
        waiter_wake(c->waiter); /* its next deadline has changed */
    }
}

void call_sent(struct call *c, struct peer *p, uint32_t id, uint64_t now)
{
    if (c->joint) {
        p->under_way = id;
        p->under_way_ms = now;
    }
    p->outstanding += call_takes_place(c);
    c->at = p;
    c->sent_before = c->sent;
    c->sent = true;
    c->line = p->line;
    c->again_ms = now + c->pause_ms;
    c->look_ms = now + CALL_LOOK_MS;
}

/* Sends the call to this peer, or queues it there. Returns false if the peer is not connected. */
static bool call_send_to(struct call *c, struct peer *p, uint64_t now)
{
    if (wire_rewrite(&c->request, p->version, p->address, &c->calls->scratch, NULL) != TX_OK)
        return false;
    if (p->outstanding >= OUTSTANDING_LIMIT && call_takes_place(c)) {
        c->at = p;
        c->queued = true;
        c->again_ms = c->deadline_ms;
        TAILQ_INSERT_TAIL(&p->queue, c, queue);
        return true;
    }
    if (call_gather(c, p, now))
        return true;
    if (p->redial || channel_send(&p->channel, c->id, c->request.data, c->request.len) != TX_OK) {
        p->why =
            channel_state(&p->channel).moving ? "is still receiving what was sent before" : "cannot be reached";
        p->answers = false;
        peer_unheard(c->calls, p, now);
        return false;
    }
    call_sent(c, p, c->id, now);
    return true;
}

void call_place(struct call *c, struct peer *p, uint64_t now)
{
    size_t n = c->fixed != NULL ? 1 : c->calls->n_coordinators;

    c->unplaced = false;
    for (size_t i = 0; i < n; i++) {
        if (call_send_to(c, p, now))
            return;
        if (c->fixed == NULL)
            p = peer_after(c->calls, p);
    }
    c->unplaced = true;
    c->again_ms = now + CALL_UNREACHABLE_MS;
}

/* Returns whether the call has a peer but is not sent yet. */
static bool call_waits(const struct call *c)
{
    return c->queued || c->gathered;
}

/* A connection to this peer has opened. Sends the call if it waited for a connection. If the call was sent on
 * the previous connection, and will get no answer there, resends it. */
static void call_opened(struct call *c, struct peer *p, uint64_t now)
{
    if (c->unplaced && (c->fixed == p || (c->fixed == NULL && p->kind == PEER_COORDINATOR))) {
        c->aside = false;
        call_place(c, p, now);
    } else if (c->at == p && !call_waits(c) && c->line != p->line) {
        (void)channel_send(&p->channel, c->id, c->request.data, c->request.len);
        c->sent_before = true;
        c->line = p->line;
        c->again_ms = now + c->pause_ms;
    } else {
        return;
    }
    waiter_wake(c->waiter); /* its next deadline has changed */
}

/* The peer requires encryption, so it ignored this request. */
static void call_mismatched(struct call *c, struct peer *p, uint64_t now)
{
    if (c->at != p || call_waits(c))
        return;
    c->sent = c->sent_before;
    c->again_ms = now + CALL_UNREACHABLE_MS;
    waiter_wake(c->waiter);
}

/* Runs f for every open call, because a change of the peer may concern any of them. */
static void calls_each(struct calls *cs, struct peer *p, uint64_t now,
                       void (*f)(struct call *c, struct peer *p, uint64_t now))
{
    struct call *c;

    for (size_t i = 0; i < CALL_BUCKETS; i++) {
        LIST_FOREACH(c, &cs->pending[i], pending)
        f(c, p, now);
    }
}

static bool call_is_large(const struct call *c)
{
    return c->request.len >= CALL_LARGE;
}

/* Returns true while the agent still receives the request, or sends the answer, or transfers something before
 * them on the same connection. */
static bool call_moves(const struct call *c)
{
    return c->fixed != NULL && c->at != NULL && !call_waits(c) && c->line == c->at->line &&
           channel_state(&c->at->channel).moving;
}

/* No useful answer came in time: resends the request, to the next coordinator unless it is for an agent. Any
 * coordinator knows at least who leads. */
static void call_again(struct call *c, uint64_t now)
{
    struct peer *last = c->at;

    if (c->gathered) {
        peer_send_gathered(c->calls, last, now); /* the message under way is late: do not wait for it */
        return;
    }
    if (call_moves(c)) {
        c->again_ms = now + c->pause_ms;
        return;
    }
    if (last != NULL && !c->queued) {
        last->why = last->garbled                   ? "its answer cannot be read; is it another version?"
                    : channel_ready(&last->channel) ? "no answer"
                                                    : "the connection was lost";
        last->answers = false;
        peer_unheard(c->calls, last, now);
        if (last->silent_ms == 0)
            last->silent_ms = now;
        c->pause_ms = call_is_large(c)                       ? CALL_LARGE_PAUSE_MS
                      : c->pause_ms * 2 < CALL_LAST_PAUSE_MS ? c->pause_ms * 2
                                                             : CALL_LAST_PAUSE_MS;
    }
    c->redirects = 0;
    call_leave(c, now);
    c->aside = false;
    if (c->fixed != NULL)
        call_place(c, c->fixed, now);
    else
        call_place(c, last != NULL ? peer_next(c->calls, last, now) : c->calls->leader, now);
}

/* Returns true if the call waits for a coordinator whose connection has broken, so that no answer can come. */
static bool call_cut_off(struct call *c, uint64_t now)
{
    if (c->at == NULL || call_waits(c) || c->fixed != NULL || now < c->look_ms)
        return false;
    c->look_ms = now + CALL_LOOK_MS;
    return !channel_ready(&c->at->channel);
}

/* answers */

static void call_finish(struct call *c, uint64_t now)
{
    c->done = true;
    LIST_REMOVE(c, pending);
    call_leave(c, now);
    waiter_wake(c->waiter);
}

/* Waits a moment. Then the request goes to the coordinator that is thought to lead by that time. */
static void call_pause(struct call *c, uint64_t now)
{
    call_leave(c, now);
    c->again_ms = now + c->election_ms;
    c->election_ms = c->election_ms * 2 < CALL_ELECTION_MS ? c->election_ms * 2 : CALL_ELECTION_MS;
    waiter_wake(c->waiter);
}

/* Returns true if the peer is connected and not doubtful. */
static bool call_may_ask(struct peer *p, uint64_t now)
{
    return channel_ready(&p->channel) && !peer_doubtful(p, now);
}

/* A follower answered. If it names no leader, and the presumed leader is not available either, the next one to
 * ask is the coordinator after this follower. (The call may have come to this follower only because it is next
 * in the list after the presumed leader.) */
static void call_redirect(struct call *c, struct peer *from, const char *leader, uint64_t now)
{
    struct calls *cs = c->calls;
    struct peer *p;

    from->leaderless = leader == NULL;
    from->answers = true;
    if (leader == NULL || peer_find_or_add(cs, leader, PEER_COORDINATOR, &p, NULL) != TX_OK) {
        from->why = "knows of no leader";
        if (cs->leader == from || !call_may_ask(cs->leader, now))
            cs->leader = peer_next(cs, from, now);
        call_pause(c, now);
        return;
    }
    from->why = "does not lead";
    if (!call_may_ask(p, now)) {
        cs->leader = peer_next(cs, from, now); /* it has probably failed: an election is likely */
        call_pause(c, now);
        return;
    }
    p->silent_ms = 0;
    cs->leader = p;
    if (p == from || ++c->redirects > REDIRECT_LIMIT) {
        call_pause(c, now);
        return;
    }
    call_leave(c, now);
    call_place(c, p, now);
    waiter_wake(c->waiter);
}

/* Returns whether an error only means "not now", so that the same request may succeed later. A limit of
 * sessions does not count: it stays reached as long as other programs run. */
static bool call_passing(const struct call *c, int code)
{
    return (code == TX_EBUSY && c->want != WIRE_SESSION) || code == TX_ETIMEOUT || code == TX_EUNREACHABLE ||
           code == TX_EUNKNOWN;
}

/* Takes over the list of coordinators, if the answer has one. */
static void call_learn(struct calls *cs, struct wire_message *reply)
{
    if (reply->type == WIRE_SESSION)
        cs->believed.group = reply->session.group;
    if (reply->type == WIRE_SESSION)
        calls_learn(cs, &reply->session.nodes);
    else if (reply->type == WIRE_HEARTBEAT_OK)
        calls_learn(cs, &reply->heartbeat_ok.nodes);
}

/* Handles an answer. Takes over the message if the call ends with it. */
static void call_answer(struct call *c, struct peer *from, struct channel_message *m,
                        const struct wire_message *reply, uint64_t now)
{
    const struct wire_error *err = &reply->error;

    if (reply->type == WIRE_ERROR && (err->code == TX_ENOTLEADER || call_passing(c, err->code))) {
        if (from != c->at)
            return; /* a late answer: the call was sent to another peer since */
        if (err->code == TX_ENOTLEADER && c->fixed == NULL) {
            call_redirect(c, from, err->leader, now);
            return;
        }
        from->why = tx_strerror(err->code);
        from->answers = true;
        call_pause(c, now);
        return;
    }
    if (reply->type == WIRE_ERROR)
        err_set(&c->error, err->code, "%s", err->text != NULL ? err->text : tx_strerror(err->code));
    else if (reply->type != c->want)
        err_set(&c->error, TX_EPROTO, "%s answered a request with «%s»; is it another version?", from->address,
                wire_type_name(reply->type));
    if (c->fixed == NULL && !c->spread && from->kind == PEER_COORDINATOR) {
        c->calls->leader = from;
        from->leaderless = false;
    }
    c->message = *m;
    c->reply = *reply;
    call_learn(c->calls, &c->reply);
    m->data = NULL;
    call_finish(c, now);
}

static struct call *calls_find(struct calls *cs, uint32_t id)
{
    struct call *c;

    LIST_FOREACH(c, &cs->pending[id % CALL_BUCKETS], pending)
    {
        if (c->id == id)
            return c;
    }
    return NULL;
}

void calls_look(struct calls *cs, struct peer *p, uint64_t now)
{
    if (peer_look(cs, p, now))
        calls_each(cs, p, now, call_opened);
}

/* No call waits for this message: it is late or a duplicate. But the leader also repeats an answer when the
 * list of coordinators has changed, so take over that list. */
static void calls_take_unasked(struct calls *cs, const struct peer *p, const struct channel_message *m)
{
    struct wire_message reply;

    if (p == cs->leader && wire_decode(&reply, m->data, m->len, &cs->scratch, NULL) == TX_OK)
        call_learn(cs, &reply);
}

/* The peer speaks an older version and has not processed the request. Resends it in that version. */
static void call_send_older(struct call *c, struct peer *p, uint8_t version, uint64_t now)
{
    if (wire_rewrite(&c->request, version, p->address, &c->calls->scratch, &c->error) != TX_OK) {
        call_finish(c, now);
        return;
    }
    p->version = version;
    (void)channel_send(&p->channel, c->id, c->request.data, c->request.len);
}

void calls_take(struct calls *cs, struct peer *p, struct channel_message *m, uint32_t id, uint64_t now)
{
    struct call *c = calls_find(cs, id);
    struct wire_message reply;
    uint8_t older = 0;

    if (c != NULL)
        older = wire_wants_older(wire_version_of(c->request.data, c->request.len), m->data, m->len);
    if (c == NULL)
        calls_take_unasked(cs, p, m);
    else if (older != 0)
        call_send_older(c, p, older, now);
    else if (wire_decode(&reply, m->data, m->len, &cs->scratch, NULL) != TX_OK)
        p->garbled = true;
    else
        call_answer(c, p, m, &reply, now);
    if (m->data != NULL)
        channel_release(m);
}

void calls_receive(struct calls *cs, struct peer *p, uint64_t now)
{
    struct channel_message m;
    bool answered = false;

    for (int i = 0; i < RECEIVE_LIMIT && channel_receive(&p->channel, &m) == 1; i++) {
        p->silent_ms = p->unheard_ms = 0;
        answered = answered || m.id == p->under_way;
        if (many_is(m.data, m.len))
            calls_take_many(cs, p, &m, now);
        else
            calls_take(cs, p, &m, m.id, now);
    }
    if (answered)
        peer_send_gathered(cs, p, now);
    calls_look(cs, p, now);
    if (!p->open && believed_channel(&cs->believed) == NULL)
        calls_each(cs, p, now, call_mismatched);
}

/* one call */

static int call_encode(struct call *c, const struct wire_message *m, size_t limit, struct tx_error *e)
{
    int rc = wire_encode(m, &c->request);

    if (rc == TX_OK && c->request.len > limit)
        rc = TX_ETOOBIG;
    if (rc == TX_OK)
        return TX_OK;
    buf_release(&c->request);
    return err_set(e, rc, "%s message: %s", wire_type_name(m->type), tx_strerror(rc));
}

/* Returns whether other calls may wait for something that this request ends, such as a database connection.
 * Only a request that begins something may wait for a place: a first statement holds no database connection
 * yet. */
static bool call_frees(const struct wire_message *m)
{
    switch (m->type) {
    case WIRE_DECIDE:
    case WIRE_HEARTBEAT:
    case WIRE_CLOSE_SESSION:
    case WIRE_FINISH:
        return true;
    case WIRE_EXEC:
    case WIRE_EXEC_BINARY:
        return m->exec.number > 1;
    default:
        return false;
    }
}

int call_start(struct call *c, struct calls *cs, struct waiter *w, const struct wire_message *m,
               struct peer *agent, enum wire_type want, uint64_t deadline_ms, struct tx_error *e)
{
    uint64_t now = call_now_ms();
    int rc;

    memset(c, 0, sizeof *c);
    rc = call_encode(c, m, agent != NULL ? ROWS_LIMIT : MESSAGE_LIMIT, e);
    if (rc != TX_OK)
        return rc;
    c->calls = cs;
    c->waiter = w;
    c->want = want;
    c->fixed = agent;
    c->spread = m->type == WIRE_OUTCOME;
    c->aside = w == NULL;
    c->frees = !c->aside && call_frees(m);
    c->joint = !c->aside && agent == NULL && call_is_joint(m);
    c->started_ms = now;
    c->deadline_ms = deadline_ms;
    c->pause_ms = call_is_large(c) ? CALL_LARGE_PAUSE_MS : CALL_FIRST_PAUSE_MS;
    c->election_ms = CALL_SHORT_MS;
    calls_lock(cs);
    c->id = calls_number(cs);
    LIST_INSERT_HEAD(&cs->pending[c->id % CALL_BUCKETS], c, pending);
    call_place(c, agent != NULL ? agent : c->spread ? calls_turn(cs, now) : cs->leader, now);
    calls_unlock(cs);
    return TX_OK;
}

/* Returns a coordinator that reported that there is no leader; NULL: none did. */
static const struct peer *call_leaderless(const struct calls *cs)
{
    for (size_t i = 0; i < cs->n_peers; i++) {
        if (cs->peers[i]->kind == PEER_COORDINATOR && cs->peers[i]->leaderless)
            return cs->peers[i];
    }
    return NULL;
}

static size_t calls_answering(const struct calls *cs)
{
    size_t n = 0;

    for (size_t i = 0; i < cs->n_peers; i++) {
        struct peer *p = cs->peers[i];

        n += p->kind == PEER_COORDINATOR && p->silent_ms == 0 && channel_ready(&p->channel);
    }
    return n;
}

/* Lists why each peer did not help. Those without any answer come first, because the text may be cut off. */
static void call_list(const struct call *c, char *list, size_t size)
{
    const struct calls *cs = c->calls;
    size_t n = 0;

    for (int answers = 0; answers <= 1; answers++) {
        for (size_t i = 0; i < cs->n_peers && n < size; i++) {
            const struct peer *p = cs->peers[i];

            if ((c->fixed != NULL ? p == c->fixed : p->kind == PEER_COORDINATOR) && p->answers == answers)
                n += (size_t)snprintf(list + n, size - n, "%s%s (%s)", n > 0 ? ", " : "", p->address,
                                      peer_why(p));
        }
    }
}

/* Writes an error text like one of these:
 * - "no coordinator answered within 5000 ms: tcp://a:1 (cannot be reached), tcp://b:1 (no answer)"
 * - "no coordinator led within 5000 ms, for want of a majority: 1 of 3 answers: tcp://a:1 (cannot be reached),
 *   tcp://b:1 (no answer), tcp://c:1 (knows of no leader)" */
static void call_give_up(struct call *c, uint64_t now)
{
    const struct calls *cs = c->calls;
    bool leaderless = c->fixed == NULL && call_leaderless(cs) != NULL;
    char list[sizeof c->error.msg] = "", majority[64] = "";

    call_list(c, list, sizeof list);
    if (leaderless)
        snprintf(majority, sizeof majority, ", for want of a majority: %zu of %zu answers", calls_answering(cs),
                 cs->n_coordinators);
    err_set(&c->error, c->sent ? TX_ETIMEOUT : TX_EUNREACHABLE, "no %s within %llu ms%s: %s",
            c->fixed != NULL ? "agent answered"
            : leaderless     ? "coordinator led"
                             : "coordinator answered",
            (unsigned long long)(now - c->started_ms), majority, list);
}

/* Returns true if every peer that could take the call rejects this program's key or is not trusted. A rejection
 * from before this call may be outdated, so the call waits for another handshake first. */
static bool call_denied(const struct call *c, uint64_t now)
{
    const struct calls *cs = c->calls;
    bool denied = !cs->admitted || now - c->started_ms >= CALL_DENIED_MS;

    if (c->fixed != NULL)
        return now - c->started_ms >= CALL_STRANGER_MS && peer_denies(cs, c->fixed, now);
    for (size_t i = 0; i < cs->n_peers && denied; i++)
        denied = cs->peers[i]->kind != PEER_COORDINATOR || peer_denies(cs, cs->peers[i], now);
    return denied;
}

static void call_deny(struct call *c)
{
    char list[sizeof c->error.msg] = "";

    call_list(c, list, sizeof list);
    err_set(&c->error, TX_EDENIED, "no %s lets this program in, or is believed: %s",
            c->fixed != NULL ? "agent" : "coordinator", list);
}

bool call_step(struct call *c)
{
    uint64_t now = call_now_ms();
    bool over;

    calls_lock(c->calls);
    if (!c->done && now >= c->deadline_ms) {
        call_give_up(c, now);
        call_finish(c, now);
    } else if (!c->done && call_denied(c, now)) {
        call_deny(c);
        call_finish(c, now);
    }
    if (!c->done && (now >= c->again_ms || call_cut_off(c, now)))
        call_again(c, now);
    over = c->done;
    calls_unlock(c->calls);
    return over;
}

bool call_has_left(const struct call *c)
{
    bool sent;

    calls_lock(c->calls);
    sent = c->sent;
    calls_unlock(c->calls);
    return sent;
}

uint64_t call_due_ms(const struct call *c)
{
    uint64_t due;

    calls_lock(c->calls);
    due = c->done ? UINT64_MAX : c->again_ms < c->deadline_ms ? c->again_ms : c->deadline_ms;
    if (!c->done && c->at != NULL && !call_waits(c) && c->fixed == NULL && c->look_ms < due)
        due = c->look_ms;
    calls_unlock(c->calls);
    return due;
}

int call_result(struct call *c, const struct wire_message **reply, struct tx_error *e)
{
    assert(c->done);
    if (c->error.code != TX_OK) {
        if (e != NULL)
            *e = c->error;
        return c->error.code;
    }
    *reply = &c->reply;
    return TX_OK;
}

void call_end(struct call *c)
{
    struct calls *cs = c->calls;

    if (cs == NULL)
        return;
    calls_lock(cs);
    if (!c->done) {
        LIST_REMOVE(c, pending);
        call_leave(c, call_now_ms());
    }
    calls_unlock(cs);
    if (c->message.data != NULL)
        channel_release(&c->message);
    buf_release(&c->request);
    c->calls = NULL;
}

int call_sync(struct call *c, struct calls *cs, const struct wire_message *m, struct peer *agent,
              enum wire_type want, uint64_t deadline_ms, const struct wire_message **reply, struct tx_error *e)
{
    struct waiter *w = calls_waiter_take(cs);
    int rc;

    c->calls = NULL;
    if (w == NULL)
        return err_set(e, TX_ENOMEM, "out of memory or file descriptors");
    rc = call_start(c, cs, w, m, agent, want, deadline_ms, e);
    if (rc == TX_OK) {
        while (!call_step(c))
            calls_wait(cs, w, NULL, 0, call_due_ms(c));
        rc = call_result(c, reply, e);
    }
    calls_waiter_give(cs, w);
    return rc;
}
