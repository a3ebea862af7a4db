/* open_branches: indexes agents' open branches by transaction, and finds the abandoned ones. */
#include "coordinator/leader/agents/open_branches.h"

#include <stdio.h>
#include <stdlib.h>

#include "coordinator/leader/core/resources.h"
#include "coordinator/leader/recovery/silence.h"
#include "libtx/shared/db/kind.h"
#include "libtx/shared/protocol/wire_list.h"
#include "libtx/shared/util/utf8.h"

enum {
    UNPREPARED_LIMIT = 65536,  /* limit of reported branches, for all agents together */
    UNPREPARED_CHECK_MS = 100, /* pause between two checks of one agent's branches */
};

struct unprepared_branch {
    struct unprepared_txn *parent;
    const struct known_agent *agent;
    uint16_t number;
    uint64_t age_ms, heard_ms; /* the branch's age at its latest report, and the time of that report */
    char resource[NAME_LIMIT + 1], label[NAME_LIMIT + 1];
    struct unprepared_branch *prev, *next; /* links in parent.branches */
    struct unprepared_branch *next_of_agent;
};

struct unprepared_txn {
    struct txid id;
    struct unprepared_branch *branches;
    UT_hash_handle hh;
};

/* One agent's newest list. */
struct unprepared_list {
    struct unprepared_branch *branches;
    bool is_cut;         /* `branches` lacks some */
    uint64_t checked_ms; /* when the leader last checked for abandoned ones */
};

struct open_branches {
    struct unprepared_txn *txns;
    size_t n_branches;
    struct buf abandoned; /* the list that open_branches_abandoned() has last returned */
};

static void open_branches_clear(struct leader *ld, bool notify)
{
    (void)notify;
    buf_release(&ld->open_branches->abandoned);
}

static struct unprepared_txn *unprepared_find(const struct leader *ld, const struct txid *id)
{
    struct unprepared_txn *t;

    HASH_FIND(hh, ld->open_branches->txns, id, sizeof *id, t);
    return t;
}

const struct unprepared_branch *open_branches_of(const struct leader *ld, const struct txid *id)
{
    const struct unprepared_txn *t = unprepared_find(ld, id);

    return t == NULL ? NULL : t->branches;
}

const struct unprepared_branch *open_branches_next(const struct unprepared_branch *b)
{
    return b->next;
}

struct unprepared_view open_branches_view(const struct unprepared_branch *b)
{
    return (struct unprepared_view){b->agent, b->number, b->age_ms, b->heard_ms, b->resource, b->label};
}

void open_branches_each_txn(const struct leader *ld, void (*f)(void *arg, const struct txid *id), void *arg)
{
    for (const struct unprepared_txn *t = ld->open_branches->txns; t != NULL; t = t->hh.next)
        f(arg, &t->id);
}

static void unprepared_add(struct leader *ld, struct known_agent *a, const struct wire_unprepared *u)
{
    struct unprepared_branch *b = leader_alloc(1, sizeof *b);
    struct unprepared_txn *t = unprepared_find(ld, &u->id);

    if (t == NULL) {
        t = leader_alloc(1, sizeof *t);
        t->id = u->id;
        HASH_ADD(hh, ld->open_branches->txns, id, sizeof t->id, t);
    }
    b->parent = t;
    b->agent = a;
    b->number = u->number;
    b->age_ms = u->age_ms < UINT32_MAX ? u->age_ms : UINT32_MAX;
    b->heard_ms = ld->now;
    snprintf(b->resource, sizeof b->resource, "%s", u->resource);
    utf8_format(b->label, sizeof b->label, "%s", u->label);
    utf8_make_line(b->label);
    DL_APPEND(t->branches, b);
    b->next_of_agent = a->unprepared->branches;
    a->unprepared->branches = b;
    ld->open_branches->n_branches++;
}

static void drop_branches(struct leader *ld, struct known_agent *a)
{
    while (a->unprepared->branches != NULL) {
        struct unprepared_branch *b = a->unprepared->branches;

        a->unprepared->branches = b->next_of_agent;
        DL_DELETE(b->parent->branches, b);
        if (b->parent->branches == NULL) {
            HASH_DEL(ld->open_branches->txns, b->parent);
            free(b->parent);
        }
        free(b);
        ld->open_branches->n_branches--;
    }
}

void open_branches_forget(struct leader *ld, struct known_agent *a)
{
    if (a->unprepared != NULL)
        drop_branches(ld, a);
    free(a->unprepared);
    a->unprepared = NULL;
}

void open_branches_take(struct leader *ld, struct known_agent *a, const struct wire_pull *m)
{
    struct wire_unprepared u;
    struct cur entries;

    if (m->n_resources == 0)
        return;
    if (a->unprepared == NULL)
        a->unprepared = leader_alloc(1, sizeof *a->unprepared);
    drop_branches(ld, a);
    a->unprepared->is_cut = m->is_cut;
    if (m->unprepared.len == 0)
        return;
    cur_init(&entries, m->unprepared.data, m->unprepared.len);
    while (wire_unprepared_next(&entries, &u)) {
        if (ld->open_branches->n_branches == UNPREPARED_LIMIT ||
            (size_t)(entries.p - m->unprepared.data) > UNPREPARED_BYTES) {
            a->unprepared->is_cut = true;
            return;
        }
        if (u.id.group == ld->group && resources_find_at_agent(a, u.resource) != NULL)
            unprepared_add(ld, a, &u);
    }
}

/* Returns whether an open branch can no longer commit. A decision cannot include it, and an ended session gets
 * no new decision. */
static bool is_abandoned(const struct leader *ld, const struct txid *id)
{
    enum ledger_status status = ledger_branch_status(ld->ledger, id);

    return status == STATUS_ABORT || status == STATUS_COMMIT || status == STATUS_LOST;
}

struct wire_list open_branches_abandoned(struct leader *ld, struct known_agent *a)
{
    struct buf *list = &ld->open_branches->abandoned;

    if (a->unprepared == NULL || a->unprepared->branches == NULL ||
        ld->now - a->unprepared->checked_ms < UNPREPARED_CHECK_MS)
        return (struct wire_list){0};
    a->unprepared->checked_ms = ld->now;
    buf_reset(list);
    for (const struct unprepared_branch *b = a->unprepared->branches; b != NULL; b = b->next_of_agent) {
        const struct txid *id = &b->parent->id;
        uint64_t silence_ms = silence_judge(
            ld, &(struct silence_branch){id, b->number, b->resource, b->age_ms, .is_prepared = false});

        if (silence_ms != 0)
            silence_count(ld, id);
        /* ◆ Have the agent roll back a silent client's open branch, and propose no ABORT. The client may still
         * commit that branch in one phase, which does not consult the log, so a logged ABORT could be false. */
        if (silence_ms != 0 || is_abandoned(ld, id))
            (void)wire_unprepared_put(list, &(struct wire_unprepared){*id, b->number, silence_ms, "", ""});
    }
    return (struct wire_list){list->data, list->failed ? 0 : list->len};
}

/* Returns what keeps a live agent from reporting all branches of the resource, or NULL. */
static const char *why_unreported(const struct agent_resource *ar)
{
    const struct unprepared_list *list = ar->agent->unprepared;

    if (list != NULL && list->is_cut)
        return "has too many open branches to report them all";
    if (ar->up)
        return NULL;
    return ar->is_reachable ? "gets no work for it; see txadmin doctor" : "cannot reach it";
}

struct unseen_search {
    const struct leader *ld;
    char *why;
};

static bool resource_is_seen(void *arg, const struct ledger_resource *r)
{
    const struct unseen_search *search = arg;
    const struct served_resource *s;
    bool has_agent = false;

    if (ledger_drain_state(search->ld->ledger, r->name) == DRAIN_DONE)
        return true;
    HASH_FIND_STR(search->ld->served, r->name, s);
    for (const struct agent_resource *ar = s != NULL ? s->agents : NULL; ar != NULL; ar = ar->resource_next) {
        if (!leader_agent_is_alive(search->ld, ar->agent))
            continue;
        if (resources_is_service(ar) && ar->server.standing == STANDING_OTHER &&
            resources_oldest_agent(search->ld, s) != NULL)
            continue; /* skip a standby, because the working process has all branches */
        has_agent = true;
        if (why_unreported(ar) != NULL) {
            snprintf(search->why, TEXT_LIMIT + 1, "agent %s of resource %s %s", ar->agent->name, r->name,
                     why_unreported(ar));
            return false;
        }
    }
    if (!has_agent)
        snprintf(search->why, TEXT_LIMIT + 1, "no %s %s is connected to the leader",
                 kind_get(r->kind)->is_broker ? "application that uses the broker" : "agent of resource",
                 r->name);
    return has_agent;
}

bool open_branches_find_unseen(const struct leader *ld, char why[TEXT_LIMIT + 1])
{
    *why = '\0';
    ledger_each_resource(ld->ledger, resource_is_seen, &(struct unseen_search){ld, why});
    return *why != '\0';
}

const struct leader_part open_branches_part = {
    PART_STATE(open_branches),
    .clear = open_branches_clear,
};
