/* resolve: the commands with which an operator overrules an application: resolve and forget, locks and
 * unlock. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/admin/commands.h"
#include "coordinator/admin/recollections.h"
#include "coordinator/ledger/ledger_locks.h"

static void audit_label(void *arg, const struct leader_transaction *transaction)
{
    if (transaction->label != NULL)
        admin_audit_add(arg, "transaction_name", transaction->label);
}

/* resolve: {id, verdict: "commit" | "abort"} -> id, asked, verdict (the decision in the log) */

struct resolution {
    struct txid id;
    enum verdict verdict;
};

static void on_resolved(void *arg, int rc, enum verdict decision)
{
    struct admin_request *rq = arg;
    const struct resolution *asked = rq->state;

    if (rc == TX_OK) {
        cJSON_AddStringToObject(rq->answer, "verdict", verdict_name(decision));
        if (decision != asked->verdict)
            err_set(&rq->error, TX_EREFUSED, "it was decided meanwhile, and the decision is %s",
                    verdict_name(decision));
    }
    admin_act_end(rq, rc);
}

static int parse_verdict(const char *text, enum verdict *out, struct tx_error *e)
{
    if (strcmp(text, "commit") == 0)
        *out = VERDICT_COMMIT;
    else if (strcmp(text, "abort") == 0)
        *out = VERDICT_ABORT;
    else
        return err_set(e, TX_EINVAL, "a verdict is commit or abort, not \"%s\"", text);
    return TX_OK;
}

/* Proposes COMMIT after the agents have answered, unless one of them knows of a branch that is not prepared. */
static void commit_if_prepared(struct admin_request *rq)
{
    struct leader *ld = rq->with->leader;
    const struct resolution *asked = rq->state;
    struct recollections recollections;
    unsigned branch;

    if (rq->error.code != TX_OK)
        return;
    recollections_read(rq, &recollections);
    branch = recollections_find_unprepared(&recollections);
    if (branch != 0 && ledger_branch_status(leader_ledger(ld), &asked->id) == STATUS_OPEN)
        err_set(&rq->error, TX_EREFUSED,
                "branch %u is not prepared, although an agent began it, so a commit would lose its work and "
                "split the transaction; resolve it as abort",
                branch);
    else
        (void)admin_act_begin(rq, leader_resolve(ld, leader_now(ld), leader_wall(ld), &asked->id,
                                                 VERDICT_COMMIT, on_resolved, rq, &rq->error));
}

static void note_unasked(void *arg, const struct leader_transaction *transaction)
{
    *(bool *)arg = transaction->is_incomplete && !transaction->left_to_operator;
}

static void note_if_resolved(struct admin_request *rq, const struct txid *id, enum verdict verdict)
{
    const struct decision *d = ledger_decision(leader_ledger(rq->with->leader), id->session, id->sequence);

    rq->is_in_effect = d != NULL && d->origin == ORIGIN_OPERATOR && d->verdict == verdict;
    if (rq->is_in_effect)
        cJSON_AddStringToObject(rq->answer, "verdict", verdict_name(verdict));
}

int admin_resolve(struct admin_request *rq, struct tx_error *e)
{
    enum verdict verdict = VERDICT_NONE;
    const char *text = "";
    char id_text[TXID_TEXT_SIZE];
    bool is_unasked = false;
    struct txid id;
    int rc = admin_request_id(rq, &id, e);

    if (rc == TX_OK)
        rc = admin_request_string(rq, "verdict", &text, e);
    if (rc == TX_OK) {
        admin_audit_add(rq, "verdict", text);
        rc = parse_verdict(text, &verdict, e);
    }
    if (rc == TX_OK)
        rc = admin_keep_state(rq, &(struct resolution){id, verdict}, sizeof(struct resolution), e);
    if (rc != TX_OK)
        return rc;
    txid_format(&id, id_text);
    rc = admin_act_describe(rq, "resolve", "id", id_text, e);
    if (rc != TX_OK || cJSON_AddStringToObject(rq->answer, "asked", text) == NULL)
        return err_set(e, TX_ENOMEM, "no memory for the answer");
    (void)leader_show(rq->with->leader, rq->now, rq->wall, &id, audit_label, rq);
    /* The agents' reports lack young branches, and those that were rolled back. So ask the agents now. After a
     * restore that would prove nothing, because a branch that is gone may have committed. */
    (void)leader_show(rq->with->leader, rq->now, rq->wall, &id, note_unasked, &is_unasked);
    if (verdict == VERDICT_COMMIT && is_unasked) {
        rc = admin_await_agent(rq, NULL, e);
        if (rc != TX_OK)
            return rc;
        rq->before_answer = commit_if_prepared;
        return recollections_ask(rq, &id, e);
    }
    rc = leader_resolve(rq->with->leader, rq->now, rq->wall, &id, verdict, on_resolved, rq, e);
    if (rc == TX_EREFUSED)
        note_if_resolved(rq, &id, verdict);
    return admin_act_begin(rq, rc);
}

/* forget: {id} -> id */

static int begin_forget(struct admin_request *rq, const struct txid *id, struct tx_error *e)
{
    struct leader *ld = rq->with->leader;
    const struct decision *d = ledger_decision(leader_ledger(ld), id->session, id->sequence);
    bool is_heuristic = d != NULL && d->heuristic != HEURISTIC_NONE;
    int rc = leader_forget(ld, leader_now(ld), leader_wall(ld), id, admin_act_done, rq, e);

    rq->is_in_effect = rc == TX_ENOTFOUND || (rc == TX_EREFUSED && !is_heuristic);
    return admin_act_begin(rq, rc);
}

static void forget_if_scanned(struct admin_request *rq)
{
    const char *unscanned = admin_find_unscanned(rq);
    const struct txid *id = rq->state;

    if (rq->error.code == TX_OK && unscanned != NULL)
        (void)leader_refuse_unscanned(rq->with->leader, unscanned, &rq->error);
    if (rq->error.code == TX_OK)
        (void)begin_forget(rq, id, &rq->error);
}

static void note_forced_commit(void *arg, const struct leader_transaction *t)
{
    *(bool *)arg =
        t->heuristic != HEURISTIC_NONE && t->verdict == VERDICT_COMMIT && t->origin == ORIGIN_OPERATOR;
}

int admin_forget(struct admin_request *rq, struct tx_error *e)
{
    char id_text[TXID_TEXT_SIZE];
    bool is_forced_commit = false;
    struct txid id;
    int rc = admin_request_id(rq, &id, e);

    if (rc != TX_OK)
        return rc;
    txid_format(&id, id_text);
    rc = admin_act_describe(rq, "forget", "id", id_text, e);
    if (rc != TX_OK)
        return rc;
    (void)leader_show(rq->with->leader, rq->now, rq->wall, &id, audit_label, rq);
    (void)leader_show(rq->with->leader, rq->now, rq->wall, &id, note_forced_commit, &is_forced_commit);
    if (!is_forced_commit || !leader_is_active(rq->with->leader))
        return begin_forget(rq, &id, e);
    rc = admin_keep_state(rq, &id, sizeof id, e);
    if (rc != TX_OK)
        return rc;
    /* Scan first, because a database that has just returned may have a branch that no agent has reported. */
    rq->before_answer = forget_if_scanned;
    return admin_ask_scans(rq, e);
}

/* locks: {name, limit, after} -> locks: owners and waiters, by lock. `after` is a row number. */

static void add_locker(cJSON *o, const struct ledger *l, const struct locker *k)
{
    const struct session *s = ledger_session(l, k->session);
    char id[TXID_TEXT_SIZE];

    txid_format(&(struct txid){ledger_group(l), k->session, k->sequence, s->nonce}, id);
    json_add_number(o, "session", k->session);
    admin_add_text(o, "application", s->name);
    admin_add_text(o, "transaction", k->is_handle ? NULL : id);
}

static cJSON *claim_json(const struct admin_request *rq, const struct lock_claim *c)
{
    const struct ledger *l = leader_ledger(rq->with->leader);
    bool is_decided = ledger_decision(l, c->locker->session, c->locker->sequence) != NULL;
    cJSON *o = cJSON_CreateObject();

    admin_add_text(o, "name", c->lock->name);
    admin_add_text(o, "mode", c->is_shared ? "shared" : "exclusive");
    admin_add_text(o, "state", c->token == 0 ? "waiting" : is_decided ? "finishing" : "held");
    json_add_number(o, "token", c->token);
    json_add_number(o, "age_ms", rq->wall > c->since_ms ? rq->wall - c->since_ms : 0);
    add_locker(o, l, c->locker);
    return o;
}

struct claim_rows {
    struct admin_list list;
    uint64_t position, after;
};

static void add_claims(const struct admin_request *rq, struct claim_rows *rows, const struct lock_claim *c)
{
    char key[24];

    for (; c != NULL; c = c->next) {
        if (++rows->position <= rows->after)
            continue;
        snprintf(key, sizeof key, "%" PRIu64, rows->position);
        (void)admin_list_add(&rows->list, admin_list_full(&rows->list) ? NULL : claim_json(rq, c), key);
    }
}

int admin_locks(struct admin_request *rq, struct tx_error *e)
{
    const char *name = json_string(rq->question, "name");
    const char *after = json_string(rq->question, "after");
    const struct lock_table *table = ledger_locks(leader_ledger(rq->with->leader));
    const struct named_lock *lock = name != NULL ? lock_table_find(table, name) : table->locks;
    struct claim_rows rows = {.after = after != NULL ? strtoull(after, NULL, 10) : 0};

    admin_list_init(&rows.list, rq);
    for (; lock != NULL; lock = name != NULL ? NULL : lock->hh.next) {
        add_claims(rq, &rows, lock->owners);
        add_claims(rq, &rows, lock->waiters);
    }
    return admin_list_end(&rows.list, rq->answer, "locks", e);
}

/* unlock: {name, token} -> name */

int admin_unlock(struct admin_request *rq, struct tx_error *e)
{
    uint64_t token = admin_request_number(rq, "token", 0);
    const char *name = "";
    char text[24];
    int rc = admin_request_string(rq, "name", &name, e);

    if (rc == TX_OK)
        rc = admin_act_describe(rq, "unlock", "name", name, e);
    if (rc != TX_OK)
        return rc;
    snprintf(text, sizeof text, "%" PRIu64, token);
    admin_audit_add(rq, "token", text);
    rc = leader_break_lock(rq->with->leader, rq->now, rq->wall, name, token, admin_act_done, rq, e);
    rq->is_in_effect = rc == TX_ENOTFOUND;
    return admin_act_begin(rq, rc);
}
