/* admin_resolve: the verbs with which an operator decides a transaction: resolve and forget. */
#include <string.h>

#include "coordinator/admin/admin_task.h"

static const char *asked_string(const struct admin_task *t, const char *name)
{
    return cJSON_GetStringValue(cJSON_GetObjectItemCaseSensitive(t->answer, name));
}

static void audit_label(void *arg, const struct driver_transaction *transaction)
{
    if (transaction->label != NULL)
        admin_act_tell(arg, "transaction_name", transaction->label);
}

/* resolve: {id, verdict: "commit" | "abort"} -> id, asked, verdict (the decision that stands now) */

static void on_resolved(void *arg, int rc, enum verdict stands)
{
    struct admin_task *t = arg;

    if (rc == TX_OK) {
        cJSON_AddStringToObject(t->answer, "verdict", verdict_name(stands));
        if (strcmp(asked_string(t, "asked"), verdict_name(stands)) != 0)
            err_set(&t->error, TX_EREFUSED, "it was decided meanwhile, and %s stands", verdict_name(stands));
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
        return err_set(e, TX_EINVAL, "a verdict is commit or abort, not «%s»", text);
    return TX_OK;
}

int admin_resolve(struct admin_task *t, struct tx_error *e)
{
    enum verdict verdict = VERDICT_NONE;
    const char *text = "";
    char id_text[TXID_TEXT_SIZE];
    struct txid id;
    int rc = admin_task_id(t, &id, e);

    if (rc == TX_OK)
        rc = admin_task_string(t, "verdict", &text, e);
    if (rc == TX_OK) {
        admin_act_tell(t, "verdict", text);
        rc = parse_verdict(text, &verdict, e);
    }
    if (rc != TX_OK)
        return rc;
    txid_format(&id, id_text);
    rc = admin_act_note(t, "resolve", "id", id_text, e);
    if (rc != TX_OK || cJSON_AddStringToObject(t->answer, "asked", text) == NULL)
        return err_set(e, TX_ENOMEM, "no memory for the answer");
    (void)driver_show(t->with->driver, t->now, t->wall, &id, audit_label, t);
    rc = driver_resolve(t->with->driver, t->now, t->wall, &id, verdict, on_resolved, t, e);
    return admin_act_begin(t, rc);
}

/* forget: {id} -> id */

static void on_done(void *arg, int rc, enum verdict stands)
{
    (void)stands;
    admin_act_end(arg, rc);
}

int admin_forget(struct admin_task *t, struct tx_error *e)
{
    char id_text[TXID_TEXT_SIZE];
    struct txid id;
    int rc = admin_task_id(t, &id, e);

    if (rc != TX_OK)
        return rc;
    txid_format(&id, id_text);
    rc = admin_act_note(t, "forget", "id", id_text, e);
    if (rc != TX_OK)
        return rc;
    (void)driver_show(t->with->driver, t->now, t->wall, &id, audit_label, t);
    return admin_act_begin(t, driver_forget(t->with->driver, t->now, t->wall, &id, on_done, t, e));
}
