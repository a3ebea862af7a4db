/* commit_pause: see commit_pause.h. */
#include "coordinator/leader/commit_pause.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/leader/backlog.h"
#include "coordinator/leader/transactions.h"

/* Keeps transactions from proposing COMMIT or a staged record during a hold (commit_pause.h). */

bool pauses_covers(const struct commit_pause *p, const char *resource)
{
    for (size_t i = 0; i < p->n_resources; i++)
        if (strcmp(p->resources[i], resource) == 0)
            return true;
    return p->n_resources == 0;
}

static void pauses_begin(struct leader *ld, struct commit_pause *p)
{
    DL_APPEND(ld->holds.pauses, p);
}

/* Ends the pause. The caller must follow up with pauses_review(). */
static void pauses_end(struct leader *ld, struct commit_pause *p)
{
    DL_DELETE(ld->holds.pauses, p);
}

static bool pause_stops(const struct leader *ld, const struct commit_pause *p, const struct leader_txn *t)
{
    if (p->staged_may_commit && ledger_branch_status(ld->ledger, &t->id) == STATUS_STAGED)
        return false;
    for (size_t i = 0; i < t->commit.n; i++)
        if (pauses_covers(p, t->commit.branches[i].resource))
            return true;
    return false;
}

static bool is_stopped(const struct leader *ld, const struct leader_txn *t)
{
    for (const struct commit_pause *p = ld->holds.pauses; p != NULL; p = p->next)
        if (pause_stops(ld, p, t))
            return true;
    return false;
}

void pauses_forget(struct leader *ld, struct leader_txn *t)
{
    if (t->delayed_prev != NULL)
        DL_DELETE2(ld->holds.delayed, t, delayed_prev, delayed_next);
    t->delayed_prev = NULL;
}

/* ◆ Marks all pauses as overruled. An operator's COMMIT names only the branches that scans have seen, so it may
 * affect the resources of any pause. */
static void overrule_all(struct leader *ld)
{
    for (struct commit_pause *p = ld->holds.pauses; p != NULL; p = p->next)
        p->overruled = true;
}

bool pauses_delay(struct leader *ld, struct leader_txn *t)
{
    pauses_forget(ld, t);
    if (t->commit.verdict == VERDICT_ABORT)
        return false;
    if (t->origin == ORIGIN_OPERATOR)
        overrule_all(ld);
    if (t->origin == ORIGIN_OPERATOR || !is_stopped(ld, t))
        return false;
    t->proposal_id = 0;
    ld->holds.has_delayed = true;
    DL_APPEND2(ld->holds.delayed, t, delayed_prev, delayed_next);
    return true;
}

void pauses_review(struct leader *ld)
{
    struct leader_txn *t, *next;

    DL_FOREACH_SAFE2(ld->holds.delayed, t, next, delayed_next)
    {
        if (t->commit.state != COMMIT_STAGING && t->commit.state != COMMIT_DECIDING)
            pauses_forget(ld, t); /* an earlier proposal has reached the log meanwhile */
        else if (!is_stopped(ld, t))
            transactions_do(ld, t, COMMIT_DO_PROPOSE);
    }
}

/* @MAIN PART */

enum {
    /* Clients report finished branches at once for this long after a snapshot, since another may follow. */
    PAUSE_HURRY_MS = 1000,
    /* When a pause has lasted this long, agents take over the branches that clients have not reported as
     * finished. */
    PAUSE_GRACE_MS = 100,
};

/* Commits pause from ATTEMPT_APPLYING to ATTEMPT_MARKING. */
enum attempt_state {
    /* Waits until all previously decided transactions have finished. Commits continue meanwhile, because a slow
     * client or an unavailable database can prolong the wait. */
    ATTEMPT_ANNOUNCED,
    ATTEMPT_QUEUED,     /* waits for the next pause */
    ATTEMPT_APPLYING,   /* waits for a log entry that follows all earlier proposals */
    ATTEMPT_FINISHING,  /* waits until the decisions before the pause are carried out */
    ATTEMPT_MARKING,    /* the holder marks the databases, until it calls commit_pause_release() */
    ATTEMPT_CONFIRMING, /* waits for a log entry that was proposed after the release */
    ATTEMPT_GONE,       /* freed by the next commit_pause_flush() */
};

enum attempt_entry { ATTEMPT_ENTRY_OPEN, ATTEMPT_ENTRY_COMMITTED, ATTEMPT_ENTRY_LOST };

struct pause_attempt {
    uint64_t id;
    enum attempt_state state;
    struct commit_pause_request request; /* the request's list of resources is kept in `pause` */
    uint64_t asked_ms;
    uint64_t proposal_id; /* identifies the log entry that the hold waits for */
    enum attempt_entry entry;
    struct commit_pause pause;
    struct backlog backlog;
    struct pause_attempt *prev, *next;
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

static bool is_pausing(const struct pause_attempt *h)
{
    return h->state >= ATTEMPT_APPLYING && h->state <= ATTEMPT_MARKING;
}

static void end_pause(struct leader *ld, struct pause_attempt *h)
{
    pauses_end(ld, &h->pause);
    pauses_review(ld);
    if (ld->holds.pauses == NULL && ld->holds.has_delayed)
        ld->holds.rest_until_ms = ld->now + (ld->now - ld->holds.paused_ms);
}

static void attempt_enter(struct leader *ld, struct pause_attempt *h, enum attempt_state state)
{
    bool was_pausing = is_pausing(h);

    h->state = state;
    if (was_pausing != is_pausing(h) && !is_left_out()) {
        if (was_pausing)
            end_pause(ld, h);
        else
            pauses_begin(ld, &h->pause);
    }
    h->pause.staged_may_commit = state == ATTEMPT_FINISHING && h->request.strength == PAUSE_FINISHED;
    if (h->pause.staged_may_commit)
        pauses_review(ld);
    if (state == ATTEMPT_APPLYING || state == ATTEMPT_CONFIRMING) {
        h->proposal_id = leader_barrier(ld);
        h->entry = ATTEMPT_ENTRY_OPEN;
    }
}

static void attempt_notify(struct leader *ld, struct pause_attempt *h, enum commit_pause_event event,
                           const struct tx_error *e)
{
    attempt_enter(ld, h, event == PAUSE_READY ? ATTEMPT_MARKING : ATTEMPT_GONE);
    h->request.on_event(h->request.arg, event, e);
}

static void attempt_free(struct leader *ld, struct pause_attempt *h)
{
    DL_DELETE(ld->holds.holders, h);
    ld->holds.n_holders--;
    free(h->pause.resources);
    free(h);
}

/* Holders' calls */

static struct pause_attempt *attempt_new(struct leader *ld, const struct commit_pause_request *request)
{
    struct pause_attempt *h = leader_alloc(1, sizeof *h);

    h->id = ++ld->holds.last_id;
    h->asked_ms = ld->now;
    h->request = *request;
    h->request.resources = NULL;
    if (request->limit_ms == 0)
        h->request.limit_ms = PAUSE_DEFAULT_MS;
    DL_APPEND(ld->holds.holders, h);
    ld->holds.n_holders++;
    h->pause.n_resources = request->n_resources;
    h->pause.resources = leader_alloc(request->n_resources + 1, sizeof *h->pause.resources);
    for (size_t i = 0; i < request->n_resources; i++)
        snprintf(h->pause.resources[i], sizeof *h->pause.resources, "%s", request->resources[i]);
    return h;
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
    if (ld->holds.n_holders >= PAUSE_LIMIT)
        return err_set(e, TX_EBUSY, "%d snapshots and restore points are being made, and that is the limit",
                       PAUSE_LIMIT);
    *id = attempt_new(ld, request)->id;
    return TX_OK;
}

static struct pause_attempt *attempt_find(const struct leader *ld, uint64_t id)
{
    struct pause_attempt *h = ld->holds.holders;

    while (h != NULL && h->id != id)
        h = h->next;
    return h;
}

/* ◆ This node may have been deposed without knowing it. If an entry that it proposes now is committed while it
 * still leads, no other leader has committed anything during the hold. */
void commit_pause_release(struct leader *ld, uint64_t id)
{
    struct pause_attempt *h = attempt_find(ld, id);

    if (h != NULL && h->state == ATTEMPT_MARKING)
        attempt_enter(ld, h, ATTEMPT_CONFIRMING);
}

void commit_pause_cancel(struct leader *ld, uint64_t id)
{
    struct pause_attempt *h = attempt_find(ld, id);

    if (h != NULL)
        attempt_enter(ld, h, ATTEMPT_GONE);
}

/* Steps */

static int explain_timeout(const struct pause_attempt *h, unsigned ms, struct tx_error *e)
{
    char id[TXID_TEXT_SIZE];

    if (h->state == ATTEMPT_MARKING)
        return err_set(e, TX_ETIMEOUT, "the databases took longer than the %u ms for which commits are held",
                       ms);
    if (*h->backlog.resource == '\0')
        return err_set(e, TX_ETIMEOUT, "the coordinators' log took longer than %u ms; see txadmin status", ms);
    txid_format(&h->backlog.id, id);
    return err_set(e, TX_ETIMEOUT, "resource %s did not finish a commit within %u ms; see txadmin show %s",
                   h->backlog.resource, ms, id);
}

static int attempt_check(const struct leader *ld, const struct pause_attempt *h, struct tx_error *e)
{
    if (h->entry == ATTEMPT_ENTRY_LOST)
        return err_set(e, TX_ENOTLEADER, "this coordinator may have lost the lead while it held commits");
    if (h->pause.overruled)
        return err_set(e, TX_EREFUSED,
                       "an operator committed a transaction while commits were held; try again");
    if (h->state == ATTEMPT_ANNOUNCED && ld->now - h->asked_ms >= PAUSE_BACKLOG_MS)
        return explain_timeout(h, PAUSE_BACKLOG_MS, e);
    if (is_pausing(h) && ld->now - ld->holds.paused_ms >= h->request.limit_ms)
        return explain_timeout(h, h->request.limit_ms, e);
    return TX_OK;
}

static bool has_backlog(struct leader *ld, struct pause_attempt *h, uint64_t until_ms)
{
    struct leader_txn *t;

    if (h->request.strength == PAUSE_APPLIED || is_left_out())
        return false;
    t = backlog_find(ld, &h->pause, until_ms, &h->backlog);
    if (t != NULL && is_pausing(h) && ld->now - ld->holds.paused_ms >= PAUSE_GRACE_MS)
        transactions_agents_finish(ld, t);
    return t != NULL;
}

static void attempt_step(struct leader *ld, struct pause_attempt *h)
{
    struct tx_error e;

    if (h->request.strength == PAUSE_FINISHED)
        ld->holds.hurry_until_ms = ld->now + PAUSE_HURRY_MS;
    if (h->state != ATTEMPT_GONE && attempt_check(ld, h, &e) != TX_OK)
        attempt_notify(ld, h, PAUSE_FAILED, &e);
    if (h->state == ATTEMPT_ANNOUNCED && !has_backlog(ld, h, h->asked_ms))
        attempt_enter(ld, h, ATTEMPT_QUEUED);
    if (h->state == ATTEMPT_APPLYING && h->entry == ATTEMPT_ENTRY_COMMITTED)
        attempt_enter(ld, h, ATTEMPT_FINISHING);
    if (h->state == ATTEMPT_FINISHING && !has_backlog(ld, h, UINT64_MAX))
        attempt_notify(ld, h, PAUSE_READY, NULL);
    if (h->state == ATTEMPT_CONFIRMING && h->entry == ATTEMPT_ENTRY_COMMITTED)
        attempt_notify(ld, h, PAUSE_CONFIRMED, NULL);
}

/* Starts one pause for the queued holds. Later holds cannot join it, or overlapping holds could keep commits
 * waiting forever. */
static void begin_pause(struct leader *ld)
{
    ld->holds.paused_ms = ld->now;
    ld->holds.has_delayed = false;
    for (struct pause_attempt *h = ld->holds.holders; h != NULL; h = h->next)
        if (h->state == ATTEMPT_QUEUED)
            attempt_enter(ld, h, ATTEMPT_APPLYING);
}

void commit_pause_flush(struct leader *ld)
{
    struct pause_attempt *h, *next;

    for (h = ld->holds.holders; h != NULL; h = next) {
        attempt_step(ld, h);
        next = h->next;
        if (h->state == ATTEMPT_GONE)
            attempt_free(ld, h);
    }
    if (ld->holds.pauses == NULL && ld->now >= ld->holds.rest_until_ms)
        begin_pause(ld);
}

void commit_pause_proposed(struct leader *ld, uint64_t proposal_id, bool committed)
{
    for (struct pause_attempt *h = ld->holds.holders; h != NULL; h = h->next)
        if (h->proposal_id == proposal_id)
            h->entry = committed ? ATTEMPT_ENTRY_COMMITTED : ATTEMPT_ENTRY_LOST;
}

void commit_pause_clear(struct leader *ld, bool notify)
{
    struct pause_attempt *h, *next;
    struct tx_error e;

    err_set(&e, TX_ENOTLEADER, "this coordinator has lost the lead");
    DL_FOREACH_SAFE(ld->holds.holders, h, next)
    {
        if (notify && h->state != ATTEMPT_GONE)
            attempt_notify(ld, h, PAUSE_FAILED, &e);
        attempt_enter(ld, h, ATTEMPT_GONE);
        attempt_free(ld, h);
    }
}

/* Serves WIRE_PAUSE, which tx_snapshot_open() sends to pause commits. */

enum {
    CLIENT_PAUSE_LIMIT = PAUSE_LIMIT / 2, /* limit for clients; the other half is kept for operators */
    /* Ended holds stay until there are this many, so that a late duplicate does not pause commits again. */
    CLIENT_PAUSE_MEMORY = 1024,
};

struct client_pause {
    uint64_t token;
    struct leader *leader;
    uint64_t id; /* from commit_pause_begin(); 0 once the hold has ended with `result` */
    /* ◆ The last log index when the hold became ready; 0: not yet. A duplicate request can begin a second hold
     * under the same token at another leader. The second has another index, so it cannot confirm the first. */
    uint64_t index;
    bool is_released;
    struct tx_error result;
    struct reply_to to;
    UT_hash_handle hh;
};

static void reply_paused(struct leader *ld, const struct reply_to *to, int code, const char *text,
                         uint64_t index)
{
    const struct wire_message m = {.type = WIRE_PAUSED, .held = {code, code != TX_OK ? text : NULL, index}};

    leader_reply(ld, to, &m);
}

static void reply_state(const struct client_pause *c, const struct reply_to *to)
{
    reply_paused(c->leader, to, c->result.code, c->result.msg, c->index);
}

static void on_pause_event(void *arg, enum commit_pause_event event, const struct tx_error *e)
{
    struct client_pause *c = arg;
    bool is_awaited = c->index == 0 || c->is_released;

    if (event == PAUSE_READY) {
        c->index = c->leader->holds.applied_index;
    } else {
        c->id = 0;
        c->leader->holds.n_of_clients--;
    }
    if (e != NULL)
        c->result = *e;
    if (is_awaited)
        reply_state(c, &c->to);
}

static void client_pause_free(struct leader *ld, struct client_pause *c)
{
    HASH_DEL(ld->holds.of_clients, c);
    free(c);
}

static void forget_oldest_ended(struct leader *ld)
{
    struct client_pause *c = ld->holds.of_clients;

    while (c != NULL && c->id != 0)
        c = c->hh.next;
    if (c != NULL)
        client_pause_free(ld, c);
}

/* A misspelled resource name must fail: the hold would not cover that database. */
static int check_hold(const struct leader *ld, const struct wire_pause *m, struct tx_error *e)
{
    for (size_t i = 0; i < m->n_resources; i++)
        if (ledger_get_resource(ld->ledger, m->resources[i]) == NULL)
            return err_set(e, TX_ENOTFOUND, "no resource %s: correct the name, or start its agent",
                           m->resources[i]);
    if (ld->holds.n_of_clients >= CLIENT_PAUSE_LIMIT)
        return err_set(e, TX_EBUSY, "applications are opening %d snapshots, and that is the limit",
                       CLIENT_PAUSE_LIMIT);
    return TX_OK;
}

static void client_pause_begin(struct leader *ld, const struct reply_to *from, const struct wire_pause *m)
{
    struct client_pause *c = leader_alloc(1, sizeof *c);
    const struct commit_pause_request request = {.strength = PAUSE_FINISHED,
                                                 .n_resources = m->n_resources,
                                                 .resources = m->resources,
                                                 .on_event = on_pause_event,
                                                 .arg = c};
    struct tx_error e;

    *c = (struct client_pause){.token = m->token, .leader = ld, .to = *from};
    if (check_hold(ld, m, &e) != TX_OK || commit_pause_begin(ld, ld->now, &request, &c->id, &e) != TX_OK) {
        leader_reply_error(ld, from, e.code, "%s", e.msg);
        free(c);
        return;
    }
    ld->holds.n_of_clients++;
    HASH_ADD(hh, ld->holds.of_clients, token, sizeof c->token, c);
    if (HASH_COUNT(ld->holds.of_clients) > CLIENT_PAUSE_MEMORY)
        forget_oldest_ended(ld);
}

/* Cancels the hold of a client that has given up or has used another leader's hold. `c` may be NULL. */
static void client_pause_cancel(struct leader *ld, struct client_pause *c, const struct reply_to *from)
{
    struct tx_error e;

    err_set(&e, TX_ENOTLEADER, "the leader changed while commits were held");
    if (c != NULL && c->id != 0) {
        commit_pause_cancel(ld, c->id);
        on_pause_event(c, PAUSE_FAILED, &e);
    }
    reply_paused(ld, from, e.code, e.msg, 0);
}

static void client_pause_release(struct leader *ld, struct client_pause *c, const struct reply_to *from,
                                 uint64_t index)
{
    if (c == NULL || index == 0 || index != c->index) {
        client_pause_cancel(ld, c, from);
    } else if (c->id == 0) {
        reply_state(c, from);
    } else {
        c->to = *from;
        c->is_released = true;
        commit_pause_release(ld, c->id);
    }
}

void client_pauses_request(struct leader *ld, const struct caller *caller, const struct reply_to *from,
                           const struct wire_pause *m)
{
    struct client_pause *c;

    HASH_FIND(hh, ld->holds.of_clients, &m->token, sizeof m->token, c);
    if (caller->key != NULL && !grant_has(ld->options.snapshot_clients, caller->name))
        leader_reply_error(ld, from, TX_EDENIED,
                           "client \"%s\" may not open snapshots, which pause commits; add its name to "
                           "snapshot_clients on every coordinator",
                           caller->name);
    else if (m->n_resources == 0)
        client_pause_release(ld, c, from, m->index);
    else if (c == NULL)
        client_pause_begin(ld, from, m);
    else if (c->id != 0 && c->index == 0)
        c->to = *from;
    else
        reply_state(c, from);
}

void client_pauses_clear(struct leader *ld)
{
    struct client_pause *c, *next;

    HASH_ITER(hh, ld->holds.of_clients, c, next)
    {
        client_pause_free(ld, c);
    }
    ld->holds.n_of_clients = 0;
}
