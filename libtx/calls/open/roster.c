/* roster: see roster.h. */
#include "libtx/calls/open/roster.h"

#include <stdio.h>
#include <utlist.h>

#include "libtx/shared/line/thread.h"

enum { ROSTER_LEAST_MS = 50 /* the shortest time between two reports, even if the leader asks for less */ };

void roster_init(struct roster *r)
{
    pthread_mutex_init(&r->mutex, NULL);
}

void roster_release(struct roster *r)
{
    pthread_mutex_destroy(&r->mutex);
}

/* transactions */

void roster_add(struct roster *r, struct roster_entry *t, const struct txid *id, uint64_t now)
{
    t->roster = r;
    t->id = *id;
    t->begun_ms = now;
    pthread_mutex_lock(&r->mutex);
    DL_APPEND(r->entries, t);
    pthread_mutex_unlock(&r->mutex);
}

void roster_add_branch(struct roster_entry *t, struct roster_branch *b)
{
    if (t->roster == NULL)
        return;
    pthread_mutex_lock(&t->roster->mutex);
    b->next = t->branches;
    t->branches = b;
    pthread_mutex_unlock(&t->roster->mutex);
}

void roster_set_name(struct roster_entry *t, const char *name)
{
    if (t->roster == NULL)
        return;
    pthread_mutex_lock(&t->roster->mutex);
    snprintf(t->name, sizeof t->name, "%s", name);
    pthread_mutex_unlock(&t->roster->mutex);
}

const char *roster_victim(const struct roster_entry *t)
{
    return t->is_victim ? t->reason : NULL;
}

bool roster_is_watched(const struct roster_entry *t)
{
    return t->roster != NULL && t->roster->timeout_ms != 0;
}

static void roster_join_canceller(struct roster_entry *t)
{
    if (t->cancelled != NULL)
        pthread_join(t->canceller, NULL);
    t->cancelled = NULL;
}

void roster_begin_end(struct roster_entry *t)
{
    if (t->roster == NULL || t->is_ending)
        return;
    pthread_mutex_lock(&t->roster->mutex);
    t->is_ending = true;
    pthread_mutex_unlock(&t->roster->mutex);
    roster_join_canceller(t);
}

void roster_remove(struct roster_entry *t)
{
    struct roster *r = t->roster;

    if (r == NULL)
        return;
    roster_begin_end(t);
    pthread_mutex_lock(&r->mutex);
    DL_DELETE(r->entries, t);
    pthread_mutex_unlock(&r->mutex);
    t->roster = NULL;
}

/* reports */

/* Returns when the oldest transaction of the session is due to be reported. An old transaction without a branch
 * is checked again soon, because it may get one at any moment. */
static uint64_t roster_first_due_ms(const struct roster *r, uint64_t session, uint64_t now)
{
    uint64_t due = now + r->timeout_ms;

    for (const struct roster_entry *t = r->entries; t != NULL; t = t->next) {
        uint64_t old_ms = t->begun_ms + r->timeout_ms;

        if (t->id.session != session)
            continue;
        if (old_ms > now || t->branches != NULL)
            return old_ms < due ? old_ms : due;
        due = now + r->pace_ms;
    }
    return due;
}

uint64_t roster_due_ms(struct roster *r, uint64_t session, uint64_t now)
{
    uint64_t due = UINT64_MAX;

    pthread_mutex_lock(&r->mutex);
    if (r->timeout_ms != 0)
        due = r->reported_ms != 0 ? r->reported_ms + r->pace_ms : roster_first_due_ms(r, session, now);
    pthread_mutex_unlock(&r->mutex);
    return due;
}

static void roster_describe(const struct roster_entry *t, uint64_t now, struct wire_open *o)
{
    o->sequence = t->id.sequence;
    o->age_ms = now - t->begun_ms;
    o->name = t->name;
    o->state = t->is_ending ? OPEN_ENDING : t->is_victim ? OPEN_VICTIM : OPEN_WORKING;
    o->n_branches = 0;
    for (const struct roster_branch *b = t->branches; b != NULL; b = b->next)
        o->branches[o->n_branches++] = b->wire;
}

static bool roster_is_reported(const struct roster *r, const struct roster_entry *t, uint64_t session,
                               uint64_t now)
{
    return t->id.session == session && t->branches != NULL && t->begun_ms + r->timeout_ms <= now;
}

struct wire_list roster_report(struct roster *r, uint64_t session, uint64_t now, struct buf *memory)
{
    struct wire_open o;
    size_t n = 0;

    pthread_mutex_lock(&r->mutex);
    for (const struct roster_entry *t = r->entries; t != NULL && r->timeout_ms != 0; t = t->next) {
        if (!roster_is_reported(r, t, session, now))
            continue;
        roster_describe(t, now, &o);
        n += o.n_branches;
        if (n > OPEN_LIMIT)
            break;
        wire_open_put(memory, &o);
    }
    r->reported_ms = n > 0 ? now : 0;
    pthread_mutex_unlock(&r->mutex);
    return (struct wire_list){memory->data, memory->failed ? 0 : memory->len};
}

struct wire_list roster_stamps(struct roster *r, uint64_t session, uint64_t now, struct buf *memory)
{
    size_t n = 0;

    pthread_mutex_lock(&r->mutex);
    for (const struct roster_entry *t = r->entries; t != NULL && r->timeout_ms != 0; t = t->next) {
        if (!roster_is_reported(r, t, session, now))
            continue;
        for (const struct roster_branch *b = t->branches; b != NULL; b = b->next) {
            if (b->stamp != 0 && n++ < OPEN_LIMIT)
                wire_stamp_put(memory, &(struct wire_stamp){t->id.sequence, b->stamp, b->wire.number});
        }
    }
    pthread_mutex_unlock(&r->mutex);
    return (struct wire_list){memory->data, memory->failed ? 0 : memory->len};
}

/* victims */

static void *roster_run_cancel(void *arg)
{
    struct roster_entry *t = arg;

    t->cancelled->cancel(t->cancelled->link, t->statement);
    t->is_cancelling = false;
    return NULL;
}

/* Starts a thread that cancels the victim's statement. If that fails, the deadlock remains, and the leader
 * chooses a victim again. */
static void roster_cancel(struct roster_entry *t, const struct roster_branch *b, uint64_t statement)
{
    roster_join_canceller(t);
    t->cancelled = b;
    t->statement = statement;
    t->is_cancelling = true;
    if (thread_start(&t->canceller, roster_run_cancel, t) == 0)
        return;
    t->cancelled = NULL;
    t->is_cancelling = false;
}

static void roster_mark(struct roster_entry *t, const struct wire_victim *v)
{
    if (t->is_ending || t->is_cancelling || t->choice == v->choice)
        return;
    t->choice = v->choice;
    if (!t->is_victim)
        snprintf(t->reason, sizeof t->reason, "%s", v->reason);
    t->is_victim = true;
    for (const struct roster_branch *b = t->branches; b != NULL; b = b->next) {
        if (b->wire.number == v->branch && b->cancel != NULL)
            roster_cancel(t, b, v->statement);
    }
}

void roster_apply_answer(struct roster *r, uint64_t session, const struct wire_detection *d)
{
    struct wire_victim v;
    struct cur victims;

    pthread_mutex_lock(&r->mutex);
    r->timeout_ms = d->timeout_ms;
    r->pace_ms = d->pace_ms > ROSTER_LEAST_MS ? d->pace_ms : ROSTER_LEAST_MS;
    cur_init(&victims, d->victims.data, d->victims.len);
    while (wire_victim_next(&victims, &v)) {
        for (struct roster_entry *t = r->entries; t != NULL; t = t->next) {
            if (t->id.session == session && t->id.sequence == v.sequence)
                roster_mark(t, &v);
        }
    }
    pthread_mutex_unlock(&r->mutex);
}
