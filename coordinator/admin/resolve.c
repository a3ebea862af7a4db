/* resolve: the commands with which an operator overrules an application: resolve and forget, locks and
 * unlock. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/admin/request.h"
#include "coordinator/leader/leader_internal.h"
#include "coordinator/ledger/ledger_locks.h"

static void audit_label(void *arg, const struct leader_transaction *transaction)
{
    if (transaction->label != NULL)
        admin_audit_add(arg, "transaction_name", transaction->label);
}

/* resolve: {id, verdict: "commit" | "abort"} -> id, asked, verdict (the decision in the log) */

static void on_resolved(void *arg, int rc, enum verdict decision)
{
    struct admin_task *t = arg;

    if (rc == TX_OK) {
        cJSON_AddStringToObject(t->answer, "verdict", verdict_name(decision));
        if (strcmp(json_text(t->answer, "asked"), verdict_name(decision)) != 0)
            err_set(&t->error, TX_EREFUSED, "it was decided meanwhile, and the decision is %s",
                    verdict_name(decision));
    }
    admin_act_end(t, rc);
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
static void commit_if_prepared(struct admin_task *t)
{
    struct leader *ld = t->with->leader;
    unsigned branch = admin_find_unprepared(t);
    struct txid id;

    cJSON_DeleteItemFromObjectCaseSensitive(t->answer, "witnesses");
    if (t->error.code != TX_OK || !txid_parse(json_text(t->answer, "id"), &id))
        return;
    if (branch != 0 && ledger_branch_status(leader_ledger(ld), &id) == STATUS_OPEN)
        err_set(&t->error, TX_EREFUSED,
                "branch %u is not prepared, although an agent began it, so a commit would lose its work and "
                "split the transaction; resolve it as abort",
                branch);
    else
        (void)admin_act_begin(
            t, leader_resolve(ld, ld->now, leader_wall(ld), &id, VERDICT_COMMIT, on_resolved, t, &t->error));
}

static void note_unasked(void *arg, const struct leader_transaction *transaction)
{
    *(bool *)arg = transaction->is_incomplete && !transaction->left_to_operator;
}

static void note_if_resolved(struct admin_task *t, const struct txid *id, enum verdict verdict)
{
    const struct decision *d = ledger_decision(leader_ledger(t->with->leader), id->session, id->sequence);

    t->is_in_effect = d != NULL && d->origin == ORIGIN_OPERATOR && d->verdict == verdict;
    if (t->is_in_effect)
        cJSON_AddStringToObject(t->answer, "verdict", verdict_name(verdict));
}

int admin_resolve(struct admin_task *t, struct tx_error *e)
{
    enum verdict verdict = VERDICT_NONE;
    const char *text = "";
    char id_text[TXID_TEXT_SIZE];
    bool is_unasked = false;
    struct txid id;
    int rc = admin_task_id(t, &id, e);

    if (rc == TX_OK)
        rc = admin_task_string(t, "verdict", &text, e);
    if (rc == TX_OK) {
        admin_audit_add(t, "verdict", text);
        rc = parse_verdict(text, &verdict, e);
    }
    if (rc != TX_OK)
        return rc;
    txid_format(&id, id_text);
    rc = admin_act_describe(t, "resolve", "id", id_text, e);
    if (rc != TX_OK || cJSON_AddStringToObject(t->answer, "asked", text) == NULL)
        return err_set(e, TX_ENOMEM, "no memory for the answer");
    (void)leader_show(t->with->leader, t->now, t->wall, &id, audit_label, t);
    /* The agents' reports lack young branches, and those that were rolled back. So ask the agents now. After a
     * restore that would prove nothing, because a branch that is gone may have committed. */
    (void)leader_show(t->with->leader, t->now, t->wall, &id, note_unasked, &is_unasked);
    if (verdict == VERDICT_COMMIT && is_unasked) {
        rc = admin_await_agent(t, NULL, e);
        if (rc != TX_OK)
            return rc;
        t->finish = commit_if_prepared;
        return admin_ask_witnesses(t, id_text, e);
    }
    rc = leader_resolve(t->with->leader, t->now, t->wall, &id, verdict, on_resolved, t, e);
    if (rc == TX_EREFUSED)
        note_if_resolved(t, &id, verdict);
    return admin_act_begin(t, rc);
}

/* forget: {id} -> id */

int admin_forget(struct admin_task *t, struct tx_error *e)
{
    char id_text[TXID_TEXT_SIZE];
    struct txid id;
    int rc = admin_task_id(t, &id, e);

    if (rc != TX_OK)
        return rc;
    txid_format(&id, id_text);
    rc = admin_act_describe(t, "forget", "id", id_text, e);
    if (rc != TX_OK)
        return rc;
    (void)leader_show(t->with->leader, t->now, t->wall, &id, audit_label, t);
    rc = leader_forget(t->with->leader, t->now, t->wall, &id, admin_act_done, t, e);
    t->is_in_effect = rc == TX_ENOTFOUND || rc == TX_EREFUSED; /* it has no heuristic outcome */
    return admin_act_begin(t, rc);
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

static cJSON *claim_json(const struct admin_task *t, const struct lock_claim *c)
{
    const struct ledger *l = leader_ledger(t->with->leader);
    bool is_decided = ledger_decision(l, c->locker->session, c->locker->sequence) != NULL;
    cJSON *o = cJSON_CreateObject();

    admin_add_text(o, "name", c->lock->name);
    admin_add_text(o, "mode", c->is_shared ? "shared" : "exclusive");
    admin_add_text(o, "state", c->token == 0 ? "waiting" : is_decided ? "finishing" : "held");
    json_add_number(o, "token", c->token);
    json_add_number(o, "age_ms", t->wall > c->since_ms ? t->wall - c->since_ms : 0);
    add_locker(o, l, c->locker);
    return o;
}

struct claim_rows {
    struct admin_list list;
    uint64_t position, after;
};

static void add_claims(const struct admin_task *t, struct claim_rows *rows, const struct lock_claim *c)
{
    char key[24];

    for (; c != NULL; c = c->next) {
        if (++rows->position <= rows->after)
            continue;
        snprintf(key, sizeof key, "%" PRIu64, rows->position);
        (void)admin_list_add(&rows->list, admin_list_full(&rows->list) ? NULL : claim_json(t, c), key);
    }
}

int admin_locks(struct admin_task *t, struct tx_error *e)
{
    const char *name = json_string(t->question, "name");
    const char *after = json_string(t->question, "after");
    const struct lock_table *table = ledger_locks(leader_ledger(t->with->leader));
    const struct named_lock *lock = name != NULL ? lock_table_find(table, name) : table->locks;
    struct claim_rows rows = {.after = after != NULL ? strtoull(after, NULL, 10) : 0};

    admin_list_init(&rows.list, t);
    for (; lock != NULL; lock = name != NULL ? NULL : lock->hh.next) {
        add_claims(t, &rows, lock->owners);
        add_claims(t, &rows, lock->waiters);
    }
    return admin_list_end(&rows.list, t->answer, "locks", e);
}

/* unlock: {name, token} -> name */

int admin_unlock(struct admin_task *t, struct tx_error *e)
{
    uint64_t token = admin_task_number(t, "token", 0);
    const char *name = "";
    char text[24];
    int rc = admin_task_string(t, "name", &name, e);

    if (rc == TX_OK)
        rc = admin_act_describe(t, "unlock", "name", name, e);
    if (rc != TX_OK)
        return rc;
    snprintf(text, sizeof text, "%" PRIu64, token);
    admin_audit_add(t, "token", text);
    rc = leader_break_lock(t->with->leader, t->now, t->wall, name, token, admin_act_done, t, e);
    t->is_in_effect = rc == TX_ENOTFOUND;
    return admin_act_begin(t, rc);
}
