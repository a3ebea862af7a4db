/* hold: see hold.h. */
#include "coordinator/leader/hold.h"

#include <stdio.h>
#include <stdlib.h>

#include "coordinator/leader/backlog.h"
#include "coordinator/leader/flights.h"

enum {
    /* Clients report finished branches at once for this long after a snapshot, since another may follow. */
    HOLD_HURRY_MS = 1000,
    /* When a pause has lasted this long, agents take over the branches that clients have not reported as
     * finished. */
    HOLD_GRACE_MS = 100,
};

/* Commits pause from HOLDER_APPLYING to HOLDER_MARKING. */
enum holder_state {
    /* Waits until all previously decided transactions have finished. Commits continue meanwhile, because a slow
     * client or an unavailable database can prolong the wait. */
    HOLDER_ANNOUNCED,
    HOLDER_QUEUED,     /* waits for the next pause */
    HOLDER_APPLYING,   /* waits for a log entry that follows all earlier proposals */
    HOLDER_FINISHING,  /* waits until the decisions before the pause are carried out */
    HOLDER_MARKING,    /* the holder marks the databases, until it calls hold_release() */
    HOLDER_CONFIRMING, /* waits for a log entry that was proposed after the release */
    HOLDER_GONE,       /* freed by the next holds_flush() */
};

enum holder_entry { HOLDER_ENTRY_OPEN, HOLDER_ENTRY_COMMITTED, HOLDER_ENTRY_LOST };

struct commit_holder {
    uint64_t id;
    enum holder_state state;
    struct hold_request request; /* the request's list of resources is kept in `pause` */
    uint64_t asked_ms;
    uint64_t ticket; /* identifies the log entry that the hold waits for */
    enum holder_entry entry;
    struct commit_pause pause;
    struct backlog backlog;
    struct commit_holder *prev, *next;
};

/* Returns whether a test has disabled holds, to prove that its checks fail without them. */
static bool is_left_out(void)
{
#ifdef ASSENT_CRASH_POINTS
    return getenv("ASSENT_NO_HOLD") != NULL;
#else
    return false;
#endif
}

static bool is_pausing(const struct commit_holder *h)
{
    return h->state >= HOLDER_APPLYING && h->state <= HOLDER_MARKING;
}

static void end_pause(struct leader *ld, struct commit_holder *h)
{
    pauses_end(ld, &h->pause);
    pauses_review(ld);
    if (ld->holds.pauses == NULL && ld->holds.has_delayed)
        ld->holds.rest_until_ms = ld->now + (ld->now - ld->holds.paused_ms);
}

static void holder_enter(struct leader *ld, struct commit_holder *h, enum holder_state state)
{
    bool was_pausing = is_pausing(h);

    h->state = state;
    if (was_pausing != is_pausing(h) && !is_left_out()) {
        if (was_pausing)
            end_pause(ld, h);
        else
            pauses_begin(ld, &h->pause);
    }
    h->pause.staged_may_commit = state == HOLDER_FINISHING && h->request.strength == HOLD_FINISHED;
    if (h->pause.staged_may_commit)
        pauses_review(ld);
    if (state == HOLDER_APPLYING || state == HOLDER_CONFIRMING) {
        h->ticket = leader_barrier(ld);
        h->entry = HOLDER_ENTRY_OPEN;
    }
}

static void holder_notify(struct leader *ld, struct commit_holder *h, enum hold_event event,
                          const struct tx_error *e)
{
    holder_enter(ld, h, event == HOLD_READY ? HOLDER_MARKING : HOLDER_GONE);
    h->request.on_event(h->request.arg, event, e);
}

static void holder_free(struct leader *ld, struct commit_holder *h)
{
    DL_DELETE(ld->holds.holders, h);
    ld->holds.n_holders--;
    free(h->pause.resources);
    free(h);
}

/* Holders' calls */

static struct commit_holder *holder_new(struct leader *ld, const struct hold_request *request)
{
    struct commit_holder *h = leader_alloc(1, sizeof *h);

    h->id = ++ld->holds.last_id;
    h->asked_ms = ld->now;
    h->request = *request;
    h->request.resources = NULL;
    if (request->limit_ms == 0)
        h->request.limit_ms = HOLD_DEFAULT_MS;
    DL_APPEND(ld->holds.holders, h);
    ld->holds.n_holders++;
    h->pause.n_resources = request->n_resources;
    h->pause.resources = leader_alloc(request->n_resources + 1, sizeof *h->pause.resources);
    for (size_t i = 0; i < request->n_resources; i++)
        snprintf(h->pause.resources[i], sizeof *h->pause.resources, "%s", request->resources[i]);
    return h;
}

int hold_begin(struct leader *ld, uint64_t now, const struct hold_request *request, uint64_t *id,
               struct tx_error *e)
{
    ld->now = now;
    if (!ld->leading)
        return err_set(e, TX_ENOTLEADER, "this coordinator does not lead its group");
    if (request->limit_ms > HOLD_MOST_MS)
        return err_set(e, TX_EINVAL, "commits can be held for %d ms at most, not for %u ms", HOLD_MOST_MS,
                       request->limit_ms);
    if (ld->holds.n_holders >= HOLD_LIMIT)
        return err_set(e, TX_EBUSY, "%d snapshots and restore points are being made, and that is the limit",
                       HOLD_LIMIT);
    *id = holder_new(ld, request)->id;
    return TX_OK;
}

static struct commit_holder *holder_find(const struct leader *ld, uint64_t id)
{
    struct commit_holder *h = ld->holds.holders;

    while (h != NULL && h->id != id)
        h = h->next;
    return h;
}

/* ◆ This node may have been deposed without knowing it. If an entry that it proposes now is committed while it
 * still leads, no other leader has committed anything during the hold. */
void hold_release(struct leader *ld, uint64_t id)
{
    struct commit_holder *h = holder_find(ld, id);

    if (h != NULL && h->state == HOLDER_MARKING)
        holder_enter(ld, h, HOLDER_CONFIRMING);
}

void hold_cancel(struct leader *ld, uint64_t id)
{
    struct commit_holder *h = holder_find(ld, id);

    if (h != NULL)
        holder_enter(ld, h, HOLDER_GONE);
}

/* Steps */

static int explain_timeout(const struct commit_holder *h, unsigned ms, struct tx_error *e)
{
    char id[TXID_TEXT_SIZE];

    if (h->state == HOLDER_MARKING)
        return err_set(e, TX_ETIMEOUT, "the databases took longer than the %u ms for which commits are held",
                       ms);
    if (*h->backlog.resource == '\0')
        return err_set(e, TX_ETIMEOUT, "the coordinators' log took longer than %u ms; see txadmin status", ms);
    txid_format(&h->backlog.id, id);
    return err_set(e, TX_ETIMEOUT, "resource %s did not finish a commit within %u ms; see txadmin show %s",
                   h->backlog.resource, ms, id);
}

static int holder_check(const struct leader *ld, const struct commit_holder *h, struct tx_error *e)
{
    if (h->entry == HOLDER_ENTRY_LOST)
        return err_set(e, TX_ENOTLEADER, "this coordinator may have lost the lead while it held commits");
    if (h->pause.overruled)
        return err_set(e, TX_EREFUSED,
                       "an operator committed a transaction while commits were held; try again");
    if (h->state == HOLDER_ANNOUNCED && ld->now - h->asked_ms >= HOLD_BACKLOG_MS)
        return explain_timeout(h, HOLD_BACKLOG_MS, e);
    if (is_pausing(h) && ld->now - ld->holds.paused_ms >= h->request.limit_ms)
        return explain_timeout(h, h->request.limit_ms, e);
    return TX_OK;
}

static bool has_backlog(struct leader *ld, struct commit_holder *h, uint64_t until_ms)
{
    struct flight *f;

    if (h->request.strength == HOLD_APPLIED || is_left_out())
        return false;
    f = backlog_find(ld, &h->pause, until_ms, &h->backlog);
    if (f != NULL && is_pausing(h) && ld->now - ld->holds.paused_ms >= HOLD_GRACE_MS)
        flights_agents_finish(ld, f);
    return f != NULL;
}

static void holder_step(struct leader *ld, struct commit_holder *h)
{
    struct tx_error e;

    if (h->request.strength == HOLD_FINISHED)
        ld->holds.hurry_until_ms = ld->now + HOLD_HURRY_MS;
    if (h->state != HOLDER_GONE && holder_check(ld, h, &e) != TX_OK)
        holder_notify(ld, h, HOLD_FAILED, &e);
    if (h->state == HOLDER_ANNOUNCED && !has_backlog(ld, h, h->asked_ms))
        holder_enter(ld, h, HOLDER_QUEUED);
    if (h->state == HOLDER_APPLYING && h->entry == HOLDER_ENTRY_COMMITTED)
        holder_enter(ld, h, HOLDER_FINISHING);
    if (h->state == HOLDER_FINISHING && !has_backlog(ld, h, UINT64_MAX))
        holder_notify(ld, h, HOLD_READY, NULL);
    if (h->state == HOLDER_CONFIRMING && h->entry == HOLDER_ENTRY_COMMITTED)
        holder_notify(ld, h, HOLD_CONFIRMED, NULL);
}

/* Starts one pause for the queued holds. Later holds cannot join it, or overlapping holds could keep commits
 * waiting forever. */
static void begin_pause(struct leader *ld)
{
    ld->holds.paused_ms = ld->now;
    ld->holds.has_delayed = false;
    for (struct commit_holder *h = ld->holds.holders; h != NULL; h = h->next)
        if (h->state == HOLDER_QUEUED)
            holder_enter(ld, h, HOLDER_APPLYING);
}

void holds_flush(struct leader *ld)
{
    struct commit_holder *h, *next;

    for (h = ld->holds.holders; h != NULL; h = next) {
        holder_step(ld, h);
        next = h->next;
        if (h->state == HOLDER_GONE)
            holder_free(ld, h);
    }
    if (ld->holds.pauses == NULL && ld->now >= ld->holds.rest_until_ms)
        begin_pause(ld);
}

void holds_proposed(struct leader *ld, uint64_t ticket, bool committed)
{
    for (struct commit_holder *h = ld->holds.holders; h != NULL; h = h->next)
        if (h->ticket == ticket)
            h->entry = committed ? HOLDER_ENTRY_COMMITTED : HOLDER_ENTRY_LOST;
}

void holds_clear(struct leader *ld, bool notify)
{
    struct commit_holder *h, *next;
    struct tx_error e;

    err_set(&e, TX_ENOTLEADER, "this coordinator has lost the lead");
    DL_FOREACH_SAFE(ld->holds.holders, h, next)
    {
        if (notify && h->state != HOLDER_GONE)
            holder_notify(ld, h, HOLD_FAILED, &e);
        holder_enter(ld, h, HOLDER_GONE);
        holder_free(ld, h);
    }
}
