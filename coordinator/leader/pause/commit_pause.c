/* commit_pause: moves each attempt through its states, and holds the verdicts that a pause delays. */
#include "coordinator/leader/pause/commit_pause.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/leader/pause/backlog.h"
#include "coordinator/leader/txn/branch_tasks.h"
#include "coordinator/leader/txn/transactions.h"

enum {
    /* Clients report finished branches at once for this long after a snapshot, since another may follow. */
    PAUSE_HURRY_MS = 1000,
    /* When a pause has lasted this long, agents take over the branches that clients have not reported as
     * finished. */
    PAUSE_GRACE_MS = 100,
};

/* A transaction whose verdict waits for the end of a pause. */
struct delayed_txn {
    struct leader_txn *txn;
    struct delayed_txn *prev, *next;
};

struct commit_pauses {
    struct pause_attempt *attempts;
    size_t n_attempts;
    uint64_t last_id; /* of the newest attempt */
    struct active_pause *active;
    struct delayed_txn *delayed;
    uint64_t paused_ms;      /* when the leader began the present pauses */
    bool has_delayed;        /* the present pauses have delayed a commit */
    uint64_t rest_until_ms;  /* no pause begins before this */
    uint64_t hurry_until_ms; /* before this time, clients must report finished branches at once */
};

/* Delaying transactions */

static void activate(struct leader *ld, struct active_pause *p)
{
    DL_APPEND(ld->pauses->active, p);
}

/* Ends the pause. The caller must follow up with resume_delayed(). */
static void deactivate(struct leader *ld, struct active_pause *p)
{
    DL_DELETE(ld->pauses->active, p);
}

static bool pause_stops(const struct leader *ld, const struct active_pause *p, const struct leader_txn *t)
{
    if (p->staged_may_commit && ledger_branch_status(ld->ledger, &t->id) == STATUS_STAGED)
        return false;
    for (size_t i = 0; i < t->commit.n; i++)
        if (active_pause_covers(p, t->commit.branches[i].resource))
            return true;
    return false;
}

static bool is_stopped(const struct leader *ld, const struct leader_txn *t)
{
    for (const struct active_pause *p = ld->pauses->active; p != NULL; p = p->next)
        if (pause_stops(ld, p, t))
            return true;
    return false;
}

void commit_pause_forget(struct leader *ld, struct leader_txn *t)
{
    if (t->delayed == NULL)
        return;
    DL_DELETE(ld->pauses->delayed, t->delayed);
    free(t->delayed);
    t->delayed = NULL;
}

bool commit_pause_hurries(const struct leader *ld)
{
    return ld->now < ld->pauses->hurry_until_ms;
}

/* ◆ Marks all pauses as overruled. An operator's COMMIT names only the branches that scans have seen, so it may
 * affect the resources of any pause. */
static void overrule_all(struct leader *ld)
{
    for (struct active_pause *p = ld->pauses->active; p != NULL; p = p->next)
        p->overruled = true;
}

bool commit_pause_delay(struct leader *ld, struct leader_txn *t)
{
    commit_pause_forget(ld, t);
    if (t->commit.verdict == VERDICT_ABORT)
        return false;
    if (t->origin == ORIGIN_OPERATOR)
        overrule_all(ld);
    if (t->origin == ORIGIN_OPERATOR || !is_stopped(ld, t))
        return false;
    t->proposal_id = 0;
    ld->pauses->has_delayed = true;
    t->delayed = leader_alloc(1, sizeof *t->delayed);
    t->delayed->txn = t;
    DL_APPEND(ld->pauses->delayed, t->delayed);
    return true;
}

/* Proposes the verdicts of the delayed transactions that no pause covers any more. */
static void resume_delayed(struct leader *ld)
{
    struct delayed_txn *d, *next;

    DL_FOREACH_SAFE(ld->pauses->delayed, d, next)
    {
        struct leader_txn *t = d->txn;

        if (t->commit.state != COMMIT_STAGING && t->commit.state != COMMIT_DECIDING)
            commit_pause_forget(ld, t); /* an earlier proposal has reached the log meanwhile */
        else if (!is_stopped(ld, t))
            transactions_do(ld, t, COMMIT_DO_PROPOSE);
    }
}

/* Attempts. Each call of commit_pause_begin() makes one. */

/* Commits pause from ATTEMPT_APPLYING to ATTEMPT_READY. */
enum attempt_state {
    /* Waits until all previously decided transactions have finished. Commits continue meanwhile, because a slow
     * client or an unavailable database can prolong the wait. */
    ATTEMPT_ANNOUNCED,
    ATTEMPT_QUEUED,     /* waits for the next pause */
    ATTEMPT_APPLYING,   /* waits for a log entry that follows all earlier proposals */
    ATTEMPT_FINISHING,  /* waits until the decisions before the pause are carried out */
    ATTEMPT_READY,      /* the caller uses the pause, until it calls commit_pause_release() */
    ATTEMPT_CONFIRMING, /* waits for a log entry that was proposed after the release */
    ATTEMPT_GONE,       /* freed by the next commit_pause_flush() */
};

enum attempt_entry { ATTEMPT_ENTRY_OPEN, ATTEMPT_ENTRY_COMMITTED, ATTEMPT_ENTRY_LOST };

struct pause_attempt {
    uint64_t id;
    enum attempt_state state;
    struct commit_pause_request request; /* the request's list of resources is kept in `pause` */
    uint64_t asked_ms;
    uint64_t proposal_id; /* identifies the log entry that the attempt waits for */
    enum attempt_entry entry;
    struct active_pause pause;
    struct backlog backlog;
    struct pause_attempt *prev, *next;
};

/* Returns whether a test has disabled pauses, to prove that its checks fail without them. */
static bool is_left_out(void)
{
#ifdef ASSENT_CRASH_POINTS
    return getenv("ASSENT_NO_HOLD") != NULL;
#else
    return false;
#endif
}

static bool is_pausing(const struct pause_attempt *a)
{
    return a->state >= ATTEMPT_APPLYING && a->state <= ATTEMPT_READY;
}

static void end_pause(struct leader *ld, struct pause_attempt *a)
{
    deactivate(ld, &a->pause);
    resume_delayed(ld);
    if (ld->pauses->active == NULL && ld->pauses->has_delayed)
        ld->pauses->rest_until_ms = ld->now + (ld->now - ld->pauses->paused_ms);
}

static void attempt_enter(struct leader *ld, struct pause_attempt *a, enum attempt_state state)
{
    bool was_pausing = is_pausing(a);

    a->state = state;
    if (was_pausing != is_pausing(a) && !is_left_out()) {
        if (was_pausing)
            end_pause(ld, a);
        else
            activate(ld, &a->pause);
    }
    a->pause.staged_may_commit = state == ATTEMPT_FINISHING && a->request.strength == PAUSE_FINISHED;
    if (a->pause.staged_may_commit)
        resume_delayed(ld);
    if (state == ATTEMPT_APPLYING || state == ATTEMPT_CONFIRMING) {
        a->proposal_id = leader_barrier(ld);
        a->entry = ATTEMPT_ENTRY_OPEN;
    }
}

static void attempt_notify(struct leader *ld, struct pause_attempt *a, enum commit_pause_event event,
                           const struct tx_error *e)
{
    attempt_enter(ld, a, event == PAUSE_READY ? ATTEMPT_READY : ATTEMPT_GONE);
    a->request.on_event(a->request.arg, event, e);
}

static void attempt_free(struct leader *ld, struct pause_attempt *a)
{
    DL_DELETE(ld->pauses->attempts, a);
    ld->pauses->n_attempts--;
    free(a->pause.resources);
    free(a);
}

/* Requests */

static struct pause_attempt *attempt_new(struct leader *ld, const struct commit_pause_request *request)
{
    struct pause_attempt *a = leader_alloc(1, sizeof *a);

    a->id = ++ld->pauses->last_id;
    a->asked_ms = ld->now;
    a->request = *request;
    a->request.resources = NULL;
    if (request->limit_ms == 0)
        a->request.limit_ms = PAUSE_DEFAULT_MS;
    DL_APPEND(ld->pauses->attempts, a);
    ld->pauses->n_attempts++;
    a->pause.n_resources = request->n_resources;
    a->pause.resources = leader_alloc(request->n_resources + 1, sizeof *a->pause.resources);
    for (size_t i = 0; i < request->n_resources; i++)
        snprintf(a->pause.resources[i], sizeof *a->pause.resources, "%s", request->resources[i]);
    qsort(a->pause.resources, a->pause.n_resources, sizeof *a->pause.resources, active_pause_compare);
    return a;
}

int commit_pause_begin(struct leader *ld, uint64_t now, const struct commit_pause_request *request,
                       uint64_t *id, struct tx_error *e)
{
    ld->now = now;
    if (!ld->leading)
        return err_set(e, TX_ENOTLEADER, "this coordinator does not lead its group");
    if (request->limit_ms > PAUSE_MOST_MS)
        return err_set(e, TX_EINVAL, "commits can be held for %d ms at most, not for %u ms", PAUSE_MOST_MS,
                       request->limit_ms);
    if (ld->pauses->n_attempts >= PAUSE_LIMIT)
        return err_set(e, TX_EBUSY, "%d snapshots and restore points are being made, and that is the limit",
                       PAUSE_LIMIT);
    *id = attempt_new(ld, request)->id;
    return TX_OK;
}

static struct pause_attempt *attempt_find(const struct leader *ld, uint64_t id)
{
    struct pause_attempt *a = ld->pauses->attempts;

    while (a != NULL && a->id != id)
        a = a->next;
    return a;
}

/* ◆ Confirms the pause with a new log entry, because this node may have been deposed without knowing it. If the
 * entry is committed while the node still leads, no other leader has committed anything during the pause. */
void commit_pause_release(struct leader *ld, uint64_t id)
{
    struct pause_attempt *a = attempt_find(ld, id);

    if (a != NULL && a->state == ATTEMPT_READY)
        attempt_enter(ld, a, ATTEMPT_CONFIRMING);
}

void commit_pause_cancel(struct leader *ld, uint64_t id)
{
    struct pause_attempt *a = attempt_find(ld, id);

    if (a != NULL)
        attempt_enter(ld, a, ATTEMPT_GONE);
}

/* Steps */

static int explain_timeout(const struct pause_attempt *a, unsigned ms, struct tx_error *e)
{
    char id[TXID_TEXT_SIZE];

    if (a->state == ATTEMPT_READY)
        return err_set(e, TX_ETIMEOUT, "the databases took longer than the %u ms for which commits are held",
                       ms);
    if (*a->backlog.resource == '\0')
        return err_set(e, TX_ETIMEOUT, "the coordinators' log took longer than %u ms; see txadmin status", ms);
    txid_format(&a->backlog.id, id);
    return err_set(e, TX_ETIMEOUT, "resource %s did not finish a commit within %u ms; see txadmin show %s",
                   a->backlog.resource, ms, id);
}

static int attempt_check(const struct leader *ld, const struct pause_attempt *a, struct tx_error *e)
{
    if (a->entry == ATTEMPT_ENTRY_LOST)
        return err_set(e, TX_ENOTLEADER, "this coordinator may have lost the lead while it held commits");
    if (a->pause.overruled)
        return err_set(e, TX_EREFUSED,
                       "an operator committed a transaction while commits were held; try again");
    if (a->state == ATTEMPT_ANNOUNCED && ld->now - a->asked_ms >= PAUSE_BACKLOG_MS)
        return explain_timeout(a, PAUSE_BACKLOG_MS, e);
    if (is_pausing(a) && ld->now - ld->pauses->paused_ms >= a->request.limit_ms)
        return explain_timeout(a, a->request.limit_ms, e);
    return TX_OK;
}

static bool has_backlog(struct leader *ld, struct pause_attempt *a, uint64_t until_ms)
{
    struct leader_txn *t;

    if (a->request.strength == PAUSE_APPLIED || is_left_out())
        return false;
    t = backlog_find(ld, &a->pause, until_ms, &a->backlog);
    if (t != NULL && is_pausing(a) && ld->now - ld->pauses->paused_ms >= PAUSE_GRACE_MS)
        branch_tasks_leave_to_agents(ld, t);
    return t != NULL;
}

static void attempt_step(struct leader *ld, struct pause_attempt *a)
{
    struct tx_error e;

    if (a->request.strength == PAUSE_FINISHED)
        ld->pauses->hurry_until_ms = ld->now + PAUSE_HURRY_MS;
    if (a->state != ATTEMPT_GONE && attempt_check(ld, a, &e) != TX_OK)
        attempt_notify(ld, a, PAUSE_FAILED, &e);
    if (a->state == ATTEMPT_ANNOUNCED && !has_backlog(ld, a, a->asked_ms))
        attempt_enter(ld, a, ATTEMPT_QUEUED);
    if (a->state == ATTEMPT_APPLYING && a->entry == ATTEMPT_ENTRY_COMMITTED)
        attempt_enter(ld, a, ATTEMPT_FINISHING);
    if (a->state == ATTEMPT_FINISHING && !has_backlog(ld, a, UINT64_MAX))
        attempt_notify(ld, a, PAUSE_READY, NULL);
    if (a->state == ATTEMPT_CONFIRMING && a->entry == ATTEMPT_ENTRY_COMMITTED)
        attempt_notify(ld, a, PAUSE_CONFIRMED, NULL);
}

/* Starts one pause for the queued attempts. Later ones cannot join it, or overlapping attempts could keep
 * commits waiting forever. */
static void begin_pause(struct leader *ld)
{
    ld->pauses->paused_ms = ld->now;
    ld->pauses->has_delayed = false;
    for (struct pause_attempt *a = ld->pauses->attempts; a != NULL; a = a->next)
        if (a->state == ATTEMPT_QUEUED)
            attempt_enter(ld, a, ATTEMPT_APPLYING);
}

/* Advances all attempts, and reports their events. Must run before the gathered entry is proposed. */
static void commit_pause_flush(struct leader *ld)
{
    struct pause_attempt *a, *next;

    for (a = ld->pauses->attempts; a != NULL; a = next) {
        attempt_step(ld, a);
        next = a->next;
        if (a->state == ATTEMPT_GONE)
            attempt_free(ld, a);
    }
    if (ld->pauses->active == NULL && ld->now >= ld->pauses->rest_until_ms)
        begin_pause(ld);
}

static void commit_pause_proposed(struct leader *ld, uint64_t proposal_id, bool committed)
{
    for (struct pause_attempt *a = ld->pauses->attempts; a != NULL; a = a->next)
        if (a->proposal_id == proposal_id)
            a->entry = committed ? ATTEMPT_ENTRY_COMMITTED : ATTEMPT_ENTRY_LOST;
}

static void commit_pause_clear(struct leader *ld, bool notify)
{
    struct pause_attempt *a, *next;
    struct tx_error e;

    err_set(&e, TX_ENOTLEADER, "this coordinator has lost the lead");
    DL_FOREACH_SAFE(ld->pauses->attempts, a, next)
    {
        if (notify && a->state != ATTEMPT_GONE)
            attempt_notify(ld, a, PAUSE_FAILED, &e);
        attempt_enter(ld, a, ATTEMPT_GONE);
        attempt_free(ld, a);
    }
}

const struct leader_part commit_pause_part = {
    PART_STATE(pauses),
    .flush = commit_pause_flush,
    .proposed = commit_pause_proposed,
    .clear = commit_pause_clear,
};
