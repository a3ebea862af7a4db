/* sim_copies: copies the session of a running client into new ones, which have connections of their own. The
 * original goes on, and sees no sign. This file also breaks the rules for copies on purpose. */
#include "tests/sim/sim_copies.h"

#include <stdlib.h>
#include <string.h>

#include "libtx/client/session/session_internal.h"
#include "libtx/txn/commit/commit_internal.h"
#include "tests/sim/sim_deadlock.h"
#include "tests/sim/sim_silence.h"
#include "tests/sim/sim_world.h"

enum { SLOW_OPENING_US = 500000 };

#define OLD_CONNECTION UINT64_MAX /* no connection of a copy has this name */

static struct {
    unsigned number; /* counts the snapshots; 0: there is none yet */
    struct app_session session;
} snapshot;

/* The applications that have resumed, by their number. */
static struct resumed {
    const struct proc *proc;
    unsigned incarnation, snapshot;
    uint64_t session;
    bool has_kept; /* it has seen the sign, and found that it may keep the session */
} resumed[SIM_APPS];

static struct ranges shared_sessions, shared_nonces;

/* The checks of deadlocks and of silence assume that one process reports for a session. */
static bool copies_are_used(void)
{
    enum sabotage s = sim_options.sabotage;

    if (s != SABOTAGE_NONE)
        return s >= SABOTAGE_NO_SKIP && s <= SABOTAGE_FORGOTTEN_RESEND;
    return sim_options.seed % 3 == 2 && !deadlock_uses_rows() && !sim_silence_is_used();
}

static bool copies_chance(unsigned per_10000)
{
    return copies_are_used() && !world_calm() && sim_chance(per_10000);
}

static void add_range(struct ranges *to, uint64_t from, uint64_t last)
{
    if (!ranges_add(to, from, last))
        abort();
}

static void copy_ranges(struct ranges *to, const struct ranges *from)
{
    ranges_init(to);
    for (size_t i = 0; i < from->n; i++)
        add_range(to, from->items[i].from, from->items[i].to);
}

static void copy_session(struct app_session *to, const struct app_session *from)
{
    session_release_acks(to);
    copies_release(&to->copies);
    to->group = from->group;
    to->id = from->id;
    to->nonce = from->nonce;
    to->sequence = from->sequence;
    to->session_timeout_ms = from->session_timeout_ms;
    to->trusted_until_ms = from->trusted_until_ms;
    to->beat_ms = from->beat_ms;
    to->leader = from->leader;
    to->leader_ms = from->leader_ms;
    to->copies = from->copies;
    copy_ranges(&to->copies.skipped, &from->copies.skipped);
    copy_ranges(&to->acknowledged, &from->acknowledged);
    to->lost = false;
}

bool sim_copies_resume(tx_client **client, const struct tx_client_options *options)
{
    const struct proc *p = sim_self();
    struct app_session *s;

    if (snapshot.number == 0 || !copies_chance(6000) || tx_client_new(client, options, NULL) != TX_OK)
        return false;
    s = &(*client)->session;
    copy_session(s, &snapshot.session);
    s->copies.signs.connection = OLD_CONNECTION;
    if (session_start_keeper(s, NULL) != TX_OK)
        abort();
    add_range(&shared_sessions, s->id, s->id);
    resumed[p->number] = (struct resumed){p, p->incarnation, snapshot.number, s->id, false};
    sim_count(FAULT_client_copied);
    sim_log(p->name, "resumes as a copy, after %llu/%llu", (unsigned long long)s->id,
            (unsigned long long)s->sequence);
    return true;
}

static void check_only_keeper(struct resumed *own)
{
    for (const struct resumed *r = resumed; r < resumed + SIM_APPS; r++) {
        if (r->has_kept && r->snapshot == own->snapshot)
            sim_fail("copies: %s and %s have both kept session %llu", r->proc->name, own->proc->name,
                     (unsigned long long)own->session);
    }
    own->has_kept = true;
    sim_count(FAULT_copy_kept_session);
}

void sim_copies_step(tx_client *client)
{
    const struct app_session *s = &client->session;
    const struct proc *p = sim_self();
    struct resumed *own = &resumed[p->number];

    if (s->lost)
        return;
    if (own->incarnation == p->incarnation && own->session == s->id && !own->has_kept &&
        s->copies.signs.connection != OLD_CONNECTION && !copies_is_contested(&s->copies))
        check_only_keeper(own);
    if (!copies_chance(300))
        return;
    snapshot.number++;
    copy_session(&snapshot.session, s);
    /* End the original, or let it go on. Its successor and the next process to die resume side by side. */
    if (sim_chance(5000))
        world_stumble(sim_self());
    for (struct proc *other = sim_procs; other < sim_procs + SIM_PROCS; other++) {
        if (other->kind == PROC_APP && other != p && other->up && sim_chance(4000))
            world_stumble(other);
    }
}

/* The sleep is the time for which the opening had waited when the snapshot was taken. */
void sim_copies_share_opening(void *random, size_t len)
{
    static uint64_t nonce;

    if (len != sizeof nonce + sizeof(struct txid) || !copies_chance(3000))
        return;
    if (nonce == 0 || sim_chance(4000))
        memcpy(&nonce, random, sizeof nonce);
    else
        sim_count(FAULT_opening_copied);
    memcpy(random, &nonce, sizeof nonce);
    add_range(&shared_nonces, nonce, nonce);
    for (uint64_t end_us = sim_now_us + SLOW_OPENING_US; sim_now_us < end_us;)
        fiber_wait(end_us);
}

bool sim_copies_share_session(const struct txid *id)
{
    return ranges_contains(&shared_sessions, id->session) || ranges_contains(&shared_nonces, id->nonce);
}

/* Takeovers in the middle of a commit */

__typeof__(rpc_step) __real_rpc_step, __wrap_rpc_step;

/* Sometimes acknowledges a transaction whose request is being resent, as the copy that keeps the session does
 * after its watch. Real copies would too rarely hit that moment. */
bool __wrap_rpc_step(struct rpc *c)
{
    bool is_over = __real_rpc_step(c);

    if (c->want != WIRE_DECIDED || c->waiter == NULL || !c->sent_before || !copies_are_used())
        return is_over;
    if (!is_over && copies_chance(1000)) {
        const struct txn *t = ((const struct commit *)(void *)((char *)c - offsetof(struct commit, rpc)))->txn;
        struct app_session *s = &t->client->session;

        add_range(&shared_sessions, t->id.session, t->id.session);
        if (t->id.session == s->id && !s->lost) {
            add_range(&s->acknowledged, t->id.sequence, t->id.sequence);
            session_has_acks(s);
        }
    }
    if (is_over && c->error.code == TX_ENOTFOUND) {
        sim_count(FAULT_resend_forgotten);
        c->sent_before = sim_options.sabotage != SABOTAGE_FORGOTTEN_RESEND;
    }
    return is_over;
}

/* Sabotage */

__typeof__(copies_look_for_signs) __real_copies_look_for_signs, __wrap_copies_look_for_signs;
__typeof__(copies_skip) __real_copies_skip, __wrap_copies_skip;
__typeof__(session_leave) __real_session_leave, __wrap_session_leave;

void __wrap_copies_look_for_signs(struct app_session *s)
{
    uint64_t first = s->sequence + 1;

    if (sim_options.sabotage != SABOTAGE_NO_SKIP)
        __real_copies_look_for_signs(s);
    if (sim_options.sabotage == SABOTAGE_SKIP_RESOLVED && s->sequence >= first)
        add_range(&s->resolved, first, s->sequence);
}

/* Only an opening calls it from another file. */
void __wrap_copies_skip(struct app_session *s)
{
    if (sim_options.sabotage != SABOTAGE_OPENING_UNSKIPPED)
        __real_copies_skip(s);
}

void __wrap_session_leave(struct app_session *s)
{
    if (sim_options.sabotage != SABOTAGE_COPY_STAYS)
        __real_session_leave(s);
}
