/* remote_abort: rolls back remote branches right after a failed statement, and establishes whether that
 * statement has committed its own branch. See remote_inside.h.
 *
 * The agent refuses statements that visibly end a transaction. In PostgreSQL there are no others: a procedure
 * cannot commit inside a transaction block. A service's statement cannot end its branch either. But in MariaDB
 * a procedure or dynamic SQL can run XA COMMIT. The agent checks for that after the statement. If the client
 * does not get the result of that check, the outcome is unknown: TX_EHAZARD.
 */
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/db/mariadb_statement.h"
#include "libtx/shared/util/err.h"
#include "libtx/txn/remote_inside.h"

bool remote_can_end_branch(const struct txn_branch *b, const char *statement)
{
    enum resource_kind kind;

    /* A single word may name a statement whose text only the agent knows. */
    if (strpbrk(statement, " \t\r\n(") != NULL && !mariadb_statement_executes_others(statement))
        return false;
    kind = directory_kind(&b->txn->client->directory, b->resource);
    return kind == RESOURCE_MARIADB || kind == RESOURCE_UNKNOWN;
}

/* Returns whether the agent's proof covers the suspect statement. On a new connection another process may
 * answer, which has executed the statement a second time. Such a process is younger than the statement. */
static bool abort_is_intact(const struct txn_branch *b, const char *proof)
{
    const struct remote_link *l = b->link;

    if (proof == NULL || strncmp(proof, PROOF_INTACT, sizeof PROOF_INTACT - 1) != 0)
        return false;
    return l->generation == calls_generation(b->txn->client->calls, l->agent) ||
           strtoull(proof + sizeof PROOF_INTACT - 1, NULL, 10) > call_now_ms() - l->sent_ms;
}

/* An older coordinator does not report a resource's kind, but the identity of its database shows it: only
 * PostgreSQL's identifier has a slash (identity.h). */
static bool abort_is_postgresql(const struct txn_branch *b)
{
    const struct wire_message m = {.type = WIRE_IDENTIFY, .locate = {b->resource}};
    struct tx_client *client = b->txn->client;
    const struct wire_message *reply;
    const char *identity = NULL;
    struct call call;
    bool is_postgresql;

    if (directory_kind(&client->directory, b->resource) != RESOURCE_UNKNOWN)
        return false;
    if (call_sync(&call, client->calls, &m, NULL, WIRE_IDENTITY, call_now_ms() + REMOTE_ROLLBACK_MS, &reply,
                  NULL) == TX_OK)
        identity = reply->identity.identity;
    is_postgresql = identity != NULL && identity[strcspn(identity, "/ ")] == '/';
    call_end(&call);
    return is_postgresql;
}

static void abort_judge(struct txn_branch *b, const struct wire_finished *w)
{
    const struct remote_link *l = b->link;
    struct tx_error e;

    if (w->code == TX_EHEURISTIC || w->code == TX_EHAZARD)
        err_set(&e, w->code, "%s: %s", b->resource, w->text != NULL ? w->text : tx_strerror(w->code));
    else if (l->is_suspect && !abort_is_intact(b, w->proof) && !abort_is_postgresql(b))
        err_set(&e, TX_EHAZARD,
                "%s: the statement may have ended the transaction by itself; its agent has not confirmed the "
                "rollback. Check the data before you run the transaction again",
                b->resource);
    else
        return;
    txn_fail(b->txn, &e);
}

static void abort_branch(struct txn_branch *b)
{
    static const struct wire_finished silence = {.code = TX_ETIMEOUT};
    const struct wire_message m = {.type = WIRE_FINISH,
                                   .finish = {FINISH_ROLLBACK, b->txn->id, b->number, b->resource, b->proof}};
    struct remote_link *l = b->link;
    const struct wire_message *reply;
    struct call call;
    int rc = call_sync(&call, b->txn->client->calls, &m, l->agent, WIRE_FINISHED,
                       remote_rollback_deadline_ms(l), &reply, NULL);

    b->early_vote = NULL;
    abort_judge(b, rc == TX_OK ? &reply->finished : &silence);
    l->is_suspect = false;
    call_end(&call);
}

void remote_abort(struct txn *t)
{
    for (size_t i = 0; i < t->n_branches; i++) {
        const struct remote_link *l = remote_link_of(t->branches[i]);

        if (l != NULL && l->agent != NULL && (l->is_suspect || roster_victim(&t->listed) != NULL))
            abort_branch(t->branches[i]);
    }
}
