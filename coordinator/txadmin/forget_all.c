/* forget_all: see batch.h. */
#include <stdio.h>
#include <string.h>

#include "coordinator/txadmin/batch.h"
#include "libtx/shared/util/json.h"

/* Whether every branch ended as decided, after an operator's decision or a hazard. */
static bool ended_as_decided(const cJSON *t)
{
    const char *as = strcmp(json_text(t, "verdict"), "commit") == 0 ? "heuristic commit" : "heuristic rollback";
    bool forced = strcmp(json_text(t, "origin"), "operator") == 0;
    const cJSON *branch;

    if (strcmp(json_text(t, "state"), "heuristic") != 0 || !(forced || show_is_harmless(t)))
        return false;
    cJSON_ArrayForEach(branch, json_member(t, "branches"))
    {
        const char *state = json_text(branch, "state");

        if (strcmp(state, as) != 0 && (forced || strcmp(state, "committed") != 0))
            return false;
    }
    return true;
}

/* Refuses if an agent has not answered. Its database may still have a prepared branch, which recovery would
 * roll back once the transaction is forgotten. */
static enum exit_status all_have_answered(const cJSON *fetched)
{
    const cJSON *r;

    cJSON_ArrayForEach(r, json_member(fetched, "resources"))
    {
        if (*json_text(r, "unanswered") == '\0')
            continue;
        complain("%s may still have a branch of these transactions, and cannot be asked: %s",
                 json_text(r, "resource"), json_text(r, "unanswered"));
        return EXIT_REFUSED;
    }
    return EXIT_DONE;
}

static enum exit_status forget_transaction(const struct arguments *a, const char *id)
{
    cJSON *question = caller_question("forget"), *answer;
    enum exit_status status;

    cJSON_AddStringToObject(question, "id", id);
    status = caller_ask(a, question, &answer);
    if (status == EXIT_DONE)
        cJSON_Delete(answer);
    return status;
}

static enum exit_status confirm_forgetting(const struct arguments *a, size_t n)
{
    char question[256];
    enum exit_status status;

    if (a->yes || n == 0)
        return EXIT_DONE;
    status = confirm_possible();
    snprintf(question, sizeof question,
             "This drops the records of %s whose branches all ended as decided."
             "\nApplications can no longer look up these outcomes.",
             count_text(n, "transaction"));
    return status == EXIT_DONE ? confirm(question) : status;
}

static enum exit_status print_forgotten(const struct arguments *a, size_t n)
{
    cJSON *answer;

    if (!a->json) {
        printf("Forgotten: %s.\n", count_text(n, "transaction"));
        return EXIT_DONE;
    }
    answer = cJSON_CreateObject();
    cJSON_AddTrueToObject(answer, "ok");
    cJSON_AddNumberToObject(answer, "forgotten", (double)n);
    return caller_print_answer(answer);
}

static enum exit_status forget_transactions(const struct arguments *a, const cJSON *transactions)
{
    struct arguments quiet = batch_arguments(a);
    enum exit_status status = EXIT_DONE;
    size_t n = 0, total = 0;
    const cJSON *t;

    cJSON_ArrayForEach(t, transactions)
    {
        total += ended_as_decided(t);
    }
    status = confirm_forgetting(a, total);
    cJSON_ArrayForEach(t, transactions)
    {
        if (status != EXIT_DONE || !ended_as_decided(t))
            continue;
        batch_progress("Forgetting", n + 1, total);
        status = forget_transaction(&quiet, json_text(t, "id"));
        n += status == EXIT_DONE;
    }
    batch_progress("", 0, 0);
    return status == EXIT_DONE ? print_forgotten(a, n) : status;
}

enum exit_status forget_all(const struct arguments *a)
{
    cJSON *fetched;
    enum exit_status status = batch_fetch(a, false, &fetched);

    if (status != EXIT_DONE)
        return batch_end(a, status);
    status = all_have_answered(fetched);
    if (status == EXIT_DONE)
        status = forget_transactions(a, json_member(fetched, "transactions"));
    cJSON_Delete(fetched);
    return batch_end(a, status);
}
