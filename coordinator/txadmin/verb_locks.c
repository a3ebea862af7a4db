/* verb_locks: the verbs locks and unlock; see txadmin.h. */
#include <stdio.h>

#include "coordinator/txadmin/list.h"
#include "libtx/shared/protocol/lock_request.h"
#include "libtx/shared/util/json.h"

static void add_claim_row(struct table *table, const cJSON *claim)
{
    table_add(table, json_text(claim, "name"));
    table_add(table, json_text(claim, "mode"));
    table_add(table, json_text(claim, "state"));
    table_add(table, age_text(number_of(claim, "age_ms")));
    if (number_of(claim, "token") != 0)
        table_add_number(table, number_of(claim, "token"));
    else
        table_add(table, "-");
    table_add_number(table, number_of(claim, "session"));
    table_add(table, or_dash(json_text(claim, "application")));
    table_add(table, or_dash(json_text(claim, "transaction")));
}

static const struct list claims = {"locks", "LOCK|MODE|STATE|>FOR|>TOKEN|>SESSION|APPLICATION|TRANSACTION",
                                   add_claim_row, "No lock is held."};

static cJSON *named_lock_question(const struct arguments *a, const char *verb)
{
    cJSON *question = caller_question(verb);

    if (a->n_operands > 0)
        cJSON_AddStringToObject(question, "name", a->operands[0]);
    return question;
}

bool lock_operand_valid(const struct arguments *a)
{
    struct tx_error e;

    if (a->n_operands == 0 || lock_name_check(a->operands[0], &e) == TX_OK)
        return true;
    complain("%s", e.msg);
    return false;
}

enum exit_status verb_locks(const struct arguments *a)
{
    return lock_operand_valid(a) ? list_print(a, named_lock_question(a, "locks"), &claims) : EXIT_USAGE;
}

/* Returns the newest fencing token among the lock's owners. Also prints the owners if `shows` is set. */
static uint64_t review_owners(const cJSON *answer, bool shows)
{
    const cJSON *claim;
    uint64_t newest = 0;

    cJSON_ArrayForEach(claim, json_member(answer, "locks"))
    {
        uint64_t token = number_of(claim, "token");

        newest = token > newest ? token : newest;
        if (shows && token != 0)
            fprintf(stderr, "%s (session %llu) has held it for %s.\n", json_text(claim, "application"),
                    (unsigned long long)number_of(claim, "session"), age_text(number_of(claim, "age_ms")));
    }
    return newest;
}

/* The request carries the newest fencing token that the operator has seen, so a later owner keeps the lock. */
static enum exit_status break_owners(const struct arguments *a, uint64_t token)
{
    enum exit_status status = EXIT_DONE;
    cJSON *question;

    if (!a->yes && token != 0)
        status = confirm("The next waiter gets the lock at once. The owners can commit nothing more under it,\n"
                         "but their work outside of Assent may go on. Break the lock?");
    if (status != EXIT_DONE)
        return status;
    question = named_lock_question(a, "unlock");
    json_add_number(question, "token", token);
    return caller_act(a, question, "The lock is broken.");
}

enum exit_status verb_unlock(const struct arguments *a)
{
    enum exit_status status = !lock_operand_valid(a) ? EXIT_USAGE : a->yes ? EXIT_DONE : confirm_possible();
    cJSON *question = named_lock_question(a, "locks"), *answer = NULL;

    if (status == EXIT_DONE)
        status = list_fetch(a, question, "locks", &answer);
    cJSON_Delete(question);
    if (status != EXIT_DONE)
        return status;
    status = break_owners(a, review_owners(answer, !a->yes));
    cJSON_Delete(answer);
    return status;
}
