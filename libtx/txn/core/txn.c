/* txn: begins a transaction, adds its branches, and marks it rollback-only after an error. */
#include "libtx/txn/core/txn.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "libtx/client/stats.h"
#include "libtx/shared/util/clock.h"
#include "libtx/txn/core/join_state.h"

int tx_client_stats(tx_client *client, struct tx_stats *stats, size_t size)
{
    if (client == NULL || stats == NULL || client_check_process(client, NULL) != TX_OK)
        return TX_EINVAL;
    pthread_mutex_lock(&client->mutex);
    stats_copy(&client->stats, stats, size);
    pthread_mutex_unlock(&client->mutex);
    return TX_OK;
}

/* Beginning a transaction */

int txn_new(struct tx_client *client, struct txn **out, struct tx_error *e)
{
    if (client_check_process(client, e) != TX_OK)
        return TX_EINVAL;
    *out = calloc(1, sizeof **out);
    if (*out == NULL) {
        err_set(e, TX_ENOMEM, "out of memory");
        return TX_ENOMEM;
    }
    (*out)->client = client;
    (*out)->timeout_ms = client->transaction_timeout_ms;
    return TX_OK;
}

void txn_note_begun(struct txn *t, const struct txid *id)
{
    struct tx_client *client = t->client;

    t->id = *id;
    t->begun_ms = clock_now_ms();
    if (!txn_is_private(t))
        txid_format(&t->id, t->text);
    open_txns_add(&client->session.open_txns, &t->listed, &t->local_id, t->begun_ms);
    pthread_mutex_lock(&client->mutex);
    client->stats.begun += t->join == NULL;
    t->calls.is_open = true;
    pthread_mutex_unlock(&client->mutex);
}

int txn_begin_by(struct tx_client *client, uint64_t deadline_ms, struct txn **out, struct tx_error *e)
{
    struct tx_error warning;
    struct txn *t;
    int rc = nesting_check(e);

    if (rc == TX_OK)
        rc = txn_new(client, &t, e);
    if (rc != TX_OK)
        return rc;
    t->deadline_ms = deadline_ms;
    rc = session_begin(&client->session, SESSION_OPTIONAL, deadline_ms, &t->local_id, e);
    if (rc != TX_OK) {
        free(t);
        return rc;
    }
    if (txn_is_private(t) && session_take_warning(&client->session, &warning))
        fprintf(stderr, "libtx: %s\n", warning.msg);
    txn_note_begun(t, &t->local_id);
    *out = t;
    return TX_OK;
}

int txn_begin(tx_client *client, txn **out, struct tx_error *error)
{
    return txn_begin_by(client, 0, out, error);
}

int txn_check_idle(const struct txn *t, struct tx_error *e)
{
    if (client_check_process(t->client, e) != TX_OK)
        return TX_EINVAL;
    if (t->operation != NULL)
        return err_set(
            e, TX_EINVAL,
            "the transaction has an operation in progress; call txn_step() until it returns TX_DONE");
    if (t->over)
        return err_set(e, TX_EINVAL, "the transaction is over already");
    return TX_OK;
}

bool txn_is_cut_off(const struct txn *t)
{
    return txn_is_private(t) || rpcs_is_failing(t->client->rpcs);
}

int txn_refuse_for_outage(struct txn *t, const char *what, struct tx_error *e)
{
    if (!txn_is_private(t))
        return err_wrap(e, rpcs_explain_outage(t->client->rpcs, e), "%s needs the coordinators", what);
    t->needs_session = true;
    return session_explain_outage(&t->client->session, what, e);
}

int txn_check_group(struct txn *t, const char *what, struct tx_error *e)
{
    return txn_is_cut_off(t) ? txn_refuse_for_outage(t, what, e) : TX_OK;
}

int txn_check_not_joined(const struct txn *t, const char *what, struct tx_error *e)
{
    if (t->join == NULL)
        return TX_OK;
    return err_set(e, TX_EREFUSED, "a joined transaction cannot %s; leave that to the caller that began it",
                   what);
}

int txn_check_interface(const struct txn *t, bool is_stepwise, struct tx_error *e)
{
    for (size_t i = 0; i < t->n_branches; i++) {
        const struct txn_branch *b = t->branches[i];

        if (b->kind != BRANCH_DIRECT || (b->exchange != NULL) == is_stepwise)
            continue;
        return err_set(e, TX_EINVAL, "%s was enlisted %s", b->resource,
                       is_stepwise
                           ? "with its driver's handle, so the transaction takes no tx_conn, and ends with "
                             "txn_commit() or txn_rollback()"
                           : "with txn_enlist(), so the transaction takes no driver's handle, and ends with "
                             "txn_start_commit() or txn_start_rollback()");
    }
    return TX_OK;
}

const char *txn_id(txn *t)
{
    t->logged = true;
    t->is_id_known = true;
    return t->unlogged ? "" : t->text;
}

int txn_set_name(txn *t, const char *name)
{
    if (t == NULL || client_check_process(t->client, NULL) != TX_OK || t->over)
        return TX_EINVAL;
    open_txns_set_name(&t->listed, name != NULL ? name : "");
    return name != NULL && strlen(name) > NAME_LIMIT ? TX_ETOOBIG : TX_OK;
}

/* Branches, and the error that marks the transaction rollback-only */

struct txn_branch *txn_find_branch(const struct txn *t, const char *resource)
{
    for (size_t i = 0; i < t->n_branches; i++) {
        if (strcmp(t->branches[i]->resource, resource) == 0)
            return t->branches[i];
    }
    return NULL;
}

int txn_commit_last(txn *t, const char *resource, struct tx_error *error)
{
    struct txn_branch *b;

    if (txn_check_idle(t, error) != TX_OK)
        return txn_note_code(t, TX_EINVAL);
    b = resource != NULL ? txn_find_branch(t, resource) : NULL;
    if (b == NULL)
        return err_set(error, txn_note_code(t, TX_EINVAL),
                       "\"%.80s\" cannot commit last, because it has no branch in this transaction; enlist it "
                       "or execute a statement on it first",
                       resource != NULL ? resource : "");
    b->is_last = true;
    return TX_OK;
}

static int txn_check_branch(const struct txn *t, const char *resource, const struct branch_driver *driver,
                            struct tx_error *e)
{
    const struct txn_branch *other;

    if (resource == NULL || !wire_name_valid(resource))
        return err_set(e, TX_EINVAL, "resource \"%.80s\": write 1 to %d of a-z A-Z 0-9 _ . -",
                       resource != NULL ? resource : "", NAME_LIMIT);
    other = txn_find_branch(t, resource);
    /* Each session of a broker has a branch of its own. */
    if (other != NULL && !(driver->is_broker && other->driver == driver))
        return err_set(e, TX_EINVAL, "%s has a branch in this transaction already", resource);
    /* ◆ Refuse a broker in a service, because the caller would acknowledge a branch that it cannot see. */
    if (t->join != NULL && driver->is_broker)
        return err_set(e, TX_EREFUSED,
                       "a service cannot use a broker in its caller's transaction; let the caller send the "
                       "message, or write an outbox row");
    if (other != NULL && t->n_branches == BRANCH_LIMIT)
        return err_set(e, TX_EREFUSED,
                       "a transaction has at most %d branches, and each session is one; send the messages "
                       "through one session",
                       BRANCH_LIMIT);
    if (t->join != NULL && t->n_branches == JOIN_BRANCH_LIMIT)
        return err_set(e, TX_EREFUSED,
                       "a service has at most %d branches in one call; use fewer resources in it",
                       JOIN_BRANCH_LIMIT);
    return TX_OK;
}

int txn_push_branch(struct txn *t, enum branch_kind kind, const char *resource,
                    const struct branch_driver *driver, void *link, struct txn_branch **out, struct tx_error *e)
{
    struct txn_branch *b;

    if (t->n_branches == BRANCH_LIMIT)
        return err_set(e, TX_EREFUSED, BRANCH_LIMIT_TEXT, BRANCH_LIMIT);
    b = calloc(1, sizeof *b);
    if (b == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    strcpy(b->resource, resource);
    b->txn = t;
    b->kind = (uint8_t)kind;
    b->driver = driver;
    b->link = link;
    b->number = (uint16_t)((t->join != NULL ? t->join->first_branch : 1) + t->n_branches);
    t->branches[t->n_branches++] = b;
    *out = b;
    return TX_OK;
}

int txn_append_branch(struct txn *t, enum branch_kind kind, const char *resource,
                      const struct branch_driver *driver, void *link, struct txn_branch **out,
                      struct tx_error *e)
{
    int rc = txn_check_branch(t, resource, driver, e);

    return rc != TX_OK ? rc : txn_push_branch(t, kind, resource, driver, link, out, e);
}

int txn_add_branch(struct txn *t, enum branch_kind kind, const char *resource,
                   const struct branch_driver *driver, void *link, struct txn_branch **out, struct tx_error *e)
{
    if (txn_check_idle(t, e) != TX_OK || (kind == BRANCH_DIRECT && txn_check_interface(t, false, e) != TX_OK))
        return TX_EINVAL;
    return txn_append_branch(t, kind, resource, driver, link, out, e);
}

void txn_drop_branch(struct txn *t, struct txn_branch *b)
{
    assert(t->branches[t->n_branches - 1] == b);
    t->n_branches--;
    free(b);
}

void txn_list_branch(struct txn_branch *b, uint64_t backend, uint64_t stamp)
{
    if (b->listed.wire.number != 0)
        return;
    b->listed = (struct open_txns_branch){.wire = {b->resource, backend, b->number},
                                          .cancel = b->driver->cancel,
                                          .link = b->link,
                                          .stamp = stamp};
    open_txns_add_branch(&b->txn->listed, &b->listed);
}

int txn_check(const txn *t, struct tx_error *error)
{
    const char *reason = open_txns_victim(&t->listed);

    if (client_check_process(t->client, error) != TX_OK)
        return txn_note_code(t, TX_EINVAL);
    if (reason == NULL)
        return TX_OK;
    if (open_txns_is_final_victim(&t->listed))
        return err_set(error, txn_note_code(t, TX_EROLLBACK), "%s", reason);
    return err_set(error, txn_note_code(t, TX_EDEADLOCK), "%s", reason);
}

static int txn_severity(int code)
{
    return code == TX_EHEURISTIC ? 3 : code == TX_EHAZARD ? 2 : code != TX_OK;
}

struct tx_cause txn_cause_of_code(const struct txn *t, int code)
{
    bool is_deadlock = open_txns_victim(&t->listed) != NULL && !open_txns_is_final_victim(&t->listed);

    return cause_of_code(code == TX_EROLLBACK && is_deadlock ? TX_EDEADLOCK : code);
}

void txn_fail_with(struct txn *t, const struct tx_error *e, struct tx_cause cause)
{
    if (txn_severity(e->code) <= txn_severity(t->failure.code))
        return;
    t->failure = *e;
    t->failure_cause = cause;
    t->calls.is_doomed = true;
}

void txn_fail(struct txn *t, const struct tx_error *e)
{
    txn_fail_with(t, e, txn_cause_of_code(t, e->code));
}

int txn_check_failure(const struct txn *t, struct tx_error *e)
{
    if (t->failure.code == TX_OK)
        return TX_OK;
    return err_set(e, t->failure.code, "the transaction can only be rolled back: %s", t->failure.msg);
}

bool txn_is_damaged(const struct txn *t)
{
    return t->failure.code == TX_EHEURISTIC || t->failure.code == TX_EHAZARD;
}

/* The cause of the latest error */

void txn_note_cause(struct txn *t, struct tx_cause cause)
{
    t->cause = cause;
    t->bare_code = TX_OK;
}

int txn_note_code(const struct txn *t, int code)
{
    if (code != TX_OK)
        *(atomic_int *)(uintptr_t)&t->bare_code = code; /* txn_check() takes a const pointer */
    return code;
}

void txn_note_failed_call(struct txn *t, int code)
{
    txn_note_cause(t, code == t->failure.code ? t->failure_cause : txn_cause_of_code(t, code));
}

bool txn_is_final(const struct txn *t)
{
    if (t->may_be_committed || t->calls.has_voteless || txn_is_retry_forbidden(t))
        return true;
    for (size_t i = 0; i < t->n_branches; i++) {
        if (t->branches[i]->was_ended)
            return true;
    }
    return txn_is_damaged(t);
}

void txn_cause(const txn *t, struct tx_cause *cause, size_t size)
{
    int bare_code = t->bare_code;
    struct tx_cause known = bare_code != TX_OK ? cause_of_code(bare_code) : t->cause;

    known.is_temporary =
        known.is_temporary && !txn_is_final(t) && !t->is_timed_out && !open_txns_is_final_victim(&t->listed);
    memset(cause, 0, size);
    memcpy(cause, &known, MIN(size, sizeof known));
}

const char *txn_message(const txn *t, const struct tx_error *error)
{
    bool continues = error->code == TX_EINDOUBT && t->whole_message != NULL &&
                     strncmp(t->whole_message, error->msg, strlen(error->msg)) == 0;

    return continues ? t->whole_message : error->msg;
}

int txn_end_call(struct txn *t, int rc, const struct tx_error *e, struct tx_error *out)
{
    if (rc == TX_OK)
        return TX_OK;
    if (rc == TX_EINVAL && t->over)
        return err_set(out, txn_note_code(t, rc), "%s", e->msg);
    txn_fail(t, e);
    txn_note_failed_call(t, rc);
    return err_set(out, rc, "%s", e->msg);
}

/* Returns whether the program can still make up for a refused connection, by enlisting another one. */
static bool txn_may_enlist_again(const struct txn *t, const char *resource)
{
    return resource != NULL && wire_name_valid(resource) && txn_find_branch(t, resource) == NULL &&
           (t->unenlisted.error.code == TX_OK || strcmp(t->unenlisted.resource, resource) == 0);
}

int txn_end_enlist(struct txn *t, const char *resource, bool is_lost, int rc, struct tx_error *e,
                   struct tx_error *out)
{
    struct tx_cause cause = {0};

    if (rc == TX_OK) {
        if (strcmp(t->unenlisted.resource, resource) == 0)
            t->unenlisted.error.code = TX_OK;
        return TX_OK;
    }
    err_wrap(e, rc, "enlist %.63s", resource != NULL ? resource : "NULL");
    if (is_lost && resource != NULL)
        cause = cause_blame(cause_of_code(TX_EUNREACHABLE), resource);
    if (rc == TX_EINVAL && txn_may_enlist_again(t, resource)) {
        strcpy(t->unenlisted.resource, resource);
        t->unenlisted.error = *e;
        t->unenlisted.cause = cause;
        err_set(out, txn_note_code(t, rc), "%s", e->msg);
    } else {
        if (is_lost && rc != TX_EINVAL)
            txn_fail_with(t, e, cause);
        (void)txn_end_call(t, rc, e, out);
    }
    if (rc == TX_EINVAL && is_lost)
        txn_note_cause(t, cause);
    return rc;
}
