/* missing: has an agent check a page of the history's committed branches against its server.
 *
 * missing: {resource, since_ms, until_ms, after, passed} -> checked, server, doubted, passed, covered, next,
 * oldest_present_ms, and findings: [{state, why, if_older_present, transaction}] for the transactions that the
 * server does not have committed. The next question must repeat "passed".
 *
 * A finding with if_older_present is unproven, but counts as missing if any page has an oldest_present_ms
 * before its time. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "coordinator/admin/advice.h"
#include "coordinator/admin/commands.h"
#include "coordinator/admin/history.h"
#include "coordinator/leader/recovery/lineage.h"
#include "libtx/shared/db/kind.h"
#include "libtx/shared/util/clock.h"

enum {
    VERIFY_MS = 8000,    /* how long the agent may take; txadmin waits longer */
    FINDING_BYTES = 320, /* of a finding's JSON, without its transaction */
};

#define MISSING "missing"
#define PREPARED "prepared"
#define UNPROVEN "unproven"

static const struct {
    const char *state, *why;
} finding_texts[FOUND_END] = {
    [FOUND_PREPARED] = {PREPARED, ""},
    [FOUND_MISSING] = {MISSING, ""},
    [FOUND_NO_EVIDENCE] = {UNPROVEN, "it was decided without the evidence of a vote"},
    [FOUND_OTHER_DATABASE] = {UNPROVEN, "this is another database, as after pg_upgrade or a restored dump"},
    [FOUND_XID_AMBIGUOUS] = {UNPROVEN, "its xid is committed, but the server may have issued that xid again"},
    [FOUND_XID_FORGOTTEN] = {UNPROVEN, "the server no longer knows the status of its xid"},
    [FOUND_RECEIPT_EXPIRED] = {UNPROVEN, "its receipt may have expired"},
    [FOUND_NO_RECEIPT] =
        {UNPROVEN, "the server has no older receipt of this resource either, as after a dump without them"},
    [FOUND_JOB_GONE] = {UNPROVEN, "the server lacks its commit, but a worker may have done its jobs before"},
};

struct checked_branch {
    struct txid id;
    bool is_finishing; /* its commit was under way when the agent was asked */
    bool is_drained;   /* its resource was drained later */
    uint64_t decided_ms;
    size_t text_at; /* where its transaction's JSON begins in `texts` */
};

struct missing_page {
    struct admin_search search; /* must be first, because it is cast to this struct */
    uint64_t doubted_ms;        /* of the earliest doubt that the search has passed; 0: none */
    bool has_passed_drain;
    cJSON *asked; /* the question's branches */
    struct buf texts;
    size_t answer_bytes; /* if every branch had a finding */
    char target[NAME_LIMIT + 1];
    size_t n;
    struct checked_branch branches[VERIFY_LIMIT];
};

static void page_release(struct admin_request *rq)
{
    struct missing_page *p = rq->state;

    rq->admin->is_verifying = false;
    cJSON_Delete(p->asked);
    buf_release(&p->texts);
}

/* Collecting the branches, on the history's thread */

static void page_add_branch(struct missing_page *p, const struct history_item *item, const struct branch_ref *b)
{
    char gid[GID_SIZE];
    const struct asked_branch asked = {.gid = gid,
                                       .evidence = b->evidence != NULL ? b->evidence : "",
                                       .decided_ms = item->place.at_ms,
                                       .doubted_ms = p->doubted_ms,
                                       .is_late = item->origin != ORIGIN_CLIENT};

    gid_format(&item->id, b->number, gid);
    p->branches[p->n++] = (struct checked_branch){.id = item->id,
                                                  .is_drained = p->has_passed_drain,
                                                  .decided_ms = item->place.at_ms,
                                                  .text_at = p->texts.len};
    if (!cJSON_AddItemToArray(p->asked, asked_branch_write(&asked)))
        p->texts.failed = true;
}

static bool page_take(void *arg, const struct history_item *item)
{
    struct missing_page *p = arg;
    const struct branch_ref *own[BRANCH_LIMIT];
    size_t n = 0, size_bytes;
    bool fits;
    char *text;

    if (item->verdict == VERDICT_NONE && item->reason != NULL && strcmp(item->reason, HISTORY_DRAIN) == 0)
        p->has_passed_drain = true;
    else if (item->verdict == VERDICT_NONE)
        p->doubted_ms = item->place.at_ms;
    if (item->verdict != VERDICT_COMMIT)
        return true;
    for (const struct branch_ref *b = item->branches; b < item->branches + item->n_branches; b++) {
        if (strcmp(b->resource, p->search.search.filter.resource) == 0)
            own[n++] = b;
    }
    text = admin_history_print(item);
    if (text == NULL) {
        p->texts.failed = true;
        return false;
    }
    /* A transaction gets one finding, however many branches it has in the resource. */
    size_bytes = strlen(text) + FINDING_BYTES;
    fits = p->n + n <= VERIFY_LIMIT && p->answer_bytes + size_bytes < ADMIN_LIST_BYTES;
    if (fits) {
        for (size_t i = 0; i < n; i++)
            page_add_branch(p, item, own[i]);
        buf_put_bytes(&p->texts, text, strlen(text) + 1);
        p->answer_bytes += size_bytes;
    }
    cJSON_free(text);
    return fits;
}

/* The agent's answer */

static bool findings_are_valid(const struct missing_page *p, const char *findings)
{
    for (size_t i = 0; i < p->n; i++) {
        if (findings[i] < FOUND_COMMITTED || findings[i] >= FOUND_END)
            return false;
    }
    return findings[p->n] == '\0';
}

/* Adds the finding about the transaction whose branches begin at `first`. Returns the next one's first branch.
 *
 * ◆ If its branches differ, the transaction must not count as missing, or a redo would repeat a part. */
static size_t add_finding(const struct missing_page *p, const char *findings, size_t first, cJSON *list)
{
    enum branch_finding worst = FOUND_COMMITTED;
    const char *objection = NULL; /* why it does not count as missing */
    bool is_mixed = false;
    size_t end = first;
    cJSON *o;

    for (; end < p->n && p->branches[end].text_at == p->branches[first].text_at; end++) {
        enum branch_finding found = (enum branch_finding)findings[end];

        is_mixed = is_mixed || findings[end] != findings[first];
        if (found > worst && !(found == FOUND_PREPARED && p->branches[end].is_finishing))
            worst = found;
    }
    if (worst == FOUND_COMMITTED)
        return end;
    if (worst == FOUND_MISSING || worst == FOUND_NO_RECEIPT) {
        if (is_mixed)
            objection = "it has several branches in this resource, and the server has only some";
        else if (p->branches[first].is_drained)
            objection = "the resource was drained later, so its data may have been moved without the evidence";
    }
    o = cJSON_CreateObject();
    cJSON_AddStringToObject(o, "state", objection != NULL ? UNPROVEN : finding_texts[worst].state);
    cJSON_AddStringToObject(o, "why", objection != NULL ? objection : finding_texts[worst].why);
    if (worst == FOUND_NO_RECEIPT && objection == NULL)
        cJSON_AddTrueToObject(o, "if_older_present");
    if (cJSON_AddRawToObject(o, "transaction", (char *)p->texts.data + p->branches[first].text_at) == NULL ||
        !cJSON_AddItemToArray(list, o)) {
        cJSON_Delete(o);
        err_set(&p->search.request->error, TX_ENOMEM, "no memory for the answer");
    }
    return end;
}

static void add_findings(const struct missing_page *p, const char *findings)
{
    cJSON *answer = p->search.request->answer, *list = cJSON_AddArrayToObject(answer, "findings");
    cJSON *passed = cJSON_AddObjectToObject(answer, "passed");
    const char *oldest_present = strrchr(findings, FOUND_COMMITTED);
    size_t n_checked = 0;

    for (size_t i = 0; i < p->n; n_checked++)
        i = add_finding(p, findings, i, list);
    json_add_number(answer, "checked", n_checked);
    if (oldest_present != NULL)
        json_add_number(answer, "oldest_present_ms", p->branches[oldest_present - findings].decided_ms);
    json_add_number(passed, "doubted_ms", p->doubted_ms);
    cJSON_AddBoolToObject(passed, "drain", p->has_passed_drain);
    admin_search_add_coverage(&p->search);
}

static int refuse_as_unchecked(const struct missing_page *p, const char *why, struct tx_error *e)
{
    const char *resource = p->search.search.filter.resource;

    return err_set(e, TX_EREFUSED, "the server of %s cannot be checked: %s; see txadmin resource test %s",
                   resource, why, resource);
}

/* ◆ Compares the target, to reject a late answer to an earlier leader's question of the same number. */
static void take_agent_answer(struct admin_request *rq)
{
    const struct missing_page *p = rq->state;
    const cJSON *verified = rq->replies->answer;
    const char *findings = json_text(verified, ANSWER_FINDINGS);

    if (verified == NULL) {
        (void)refuse_as_unchecked(p, rq->replies->problem, &rq->error);
    } else if (strcmp(json_text(verified, ANSWER_TARGET), p->target) != 0 || !findings_are_valid(p, findings)) {
        err_set(&rq->error, TX_EBUSY, "the agent has answered another question");
    } else {
        json_add_number(rq->answer, "server", json_number(json_member(verified, ANSWER_SERVER), 0));
        add_findings(p, findings);
    }
}

/* Asking the agent */

/* Notes the branches that are prepared only because their commit is under way. */
static void mark_finishing(struct missing_page *p, const struct ledger *l, uint64_t wall)
{
    for (struct checked_branch *b = p->branches; b < p->branches + p->n; b++) {
        const struct decision *d = ledger_decision(l, b->id.session, b->id.sequence);

        b->is_finishing = d != NULL && !d->ended && b->decided_ms + ADVICE_YOUNG_MS > wall;
    }
}

static void ask_agent(struct admin_search *s)
{
    struct missing_page *p = (struct missing_page *)s;
    struct admin_request *rq = s->request;
    const struct leader_inspection q = {.question = {.kind = QUESTION_VERIFY,
                                                     .resource = s->search.filter.resource,
                                                     .target = p->target,
                                                     .verify = {p->asked, leader_wall(rq->with->leader)}},
                                        .timeout_ms = VERIFY_MS};

    if (p->texts.failed) {
        err_set(&rq->error, TX_ENOMEM, "no memory for the answer");
    } else if (p->n == 0) {
        add_findings(p, "");
    } else {
        snprintf(p->target, sizeof p->target, "%" PRIu64, clock_now_us());
        mark_finishing(p, leader_ledger(rq->with->leader), q.question.verify.now_ms);
        if (admin_ask_agent(rq, &q, &rq->error) == TX_OK)
            rq->before_answer = take_agent_answer;
    }
}

static bool keeps_evidence(const char *kind)
{
    return !kind_get(kind)->is_broker && !kind_get(kind)->is_embedded;
}

const char *admin_name_listing(const char *resource, const char *kind, char out[ADMIN_LISTING_SIZE])
{
    snprintf(out, ADMIN_LISTING_SIZE, "txadmin %s %s", keeps_evidence(kind) ? "missing" : "history --resource",
             resource);
    return out;
}

static int check_resource(const struct admin_request *rq, const char *name, struct tx_error *e)
{
    const struct ledger_resource *r = ledger_get_resource(leader_ledger(rq->with->leader), name);

    if (r == NULL)
        return err_set(e, TX_ENOTFOUND, "there is no resource \"%.80s\"; txadmin resources lists them", name);
    if (!keeps_evidence(r->kind))
        return err_set(e, TX_EREFUSED,
                       "%s keeps no evidence that Assent could check. List its commits with txadmin history "
                       "--resource %s --since TIME, and compare them with its data",
                       name, name);
    return admin_await_agent(rq, name, e);
}

int admin_missing(struct admin_request *rq, struct tx_error *e)
{
    const char *name = json_text(rq->question, "resource");
    const cJSON *passed = json_member(rq->question, "passed");
    struct missing_page *p;
    int rc = check_resource(rq, name, e);

    if (rc != TX_OK)
        return rc;
    /* Several questions of this size would not fit into one message to an agent. */
    if (rq->admin->is_verifying)
        return err_set(e, TX_EBUSY, "another txadmin missing is running");
    p = calloc(1, sizeof *p);
    if (p == NULL)
        return err_set(e, TX_ENOMEM, "no memory for the answer");
    rq->admin->is_verifying = true;
    rq->state = p;
    rq->release_state = page_release;
    p->search.search = (struct history_search){.filter.wants_events = true, .take = page_take, .arg = p};
    p->search.done = ask_agent;
    p->asked = cJSON_CreateArray();
    p->doubted_ms = json_number(json_member(passed, "doubted_ms"), 0);
    p->has_passed_drain = json_is_true(passed, "drain");
    if (lineage_problem(rq->with->leader, name) != NULL) {
        cJSON_AddTrueToObject(rq->answer, "doubted");
        if (p->doubted_ms == 0)
            p->doubted_ms = rq->wall;
    }
    rc = admin_search_read(&p->search, rq, e);
    return rc == TX_OK ? admin_search_begin(&p->search, rq, ADMIN_PAGE_MS, e) : rc;
}
