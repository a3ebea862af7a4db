/* show_past: finds a transaction by its name, and prints one that only the history has. */
#include "coordinator/txadmin/commands/show_past.h"

#include <inttypes.h>
#include <string.h>

#include "coordinator/txadmin/commands/history_walk.h"
#include "coordinator/txadmin/commands/short_id.h"
#include "coordinator/txadmin/list.h"
#include "coordinator/txadmin/output.h"
#include "coordinator/txadmin/request.h"
#include "coordinator/txadmin/table.h"

#define ABSENT_TEXT "That does not mean that it was rolled back: a commit in one database is not logged.\n"

struct matches {
    struct history_walk walk; /* must be first, because it is cast to this struct */
    cJSON *found;             /* an array of transactions, with different ids */
    int limit;
};

static bool has_id(const cJSON *transactions, const char *id)
{
    const cJSON *t;

    cJSON_ArrayForEach(t, transactions)
    {
        if (strcmp(json_text(t, "id"), id) == 0)
            return true;
    }
    return false;
}

static bool matches_take(struct history_walk *w, cJSON *page)
{
    struct matches *m = (struct matches *)w;
    cJSON *t;

    while ((t = cJSON_DetachItemFromArray(json_member(page, "transactions"), 0)) != NULL) {
        (void)history_add_time(t);
        if (has_id(m->found, json_text(t, "id")) || !cJSON_AddItemToArray(m->found, t))
            cJSON_Delete(t);
    }
    return cJSON_GetArraySize(m->found) < m->limit;
}

static enum exit_status search_history(const struct arguments *a, struct matches *m, const char *condition,
                                       const char *text)
{
    m->walk = (struct history_walk){.take = matches_take, .question = request_question("history")};
    cJSON_AddStringToObject(m->walk.question, condition, text);
    json_add_number(m->walk.question, "limit", (uint64_t)m->limit);
    return history_walk_run(a, &m->walk);
}

/* By name */

static enum exit_status judge_matches(const struct arguments *a, const struct matches *m,
                                      char id[TXID_TEXT_SIZE])
{
    int n = cJSON_GetArraySize(m->found);
    struct tx_error e;

    if (n == 1) {
        snprintf(id, TXID_TEXT_SIZE, "%s", json_text(m->found->child, "id"));
        return EXIT_DONE;
    }
    if (n == 0)
        err_set(&e, TX_ENOTFOUND, "no known transaction has the name or id \"%s\"", a->operands[0]);
    else
        err_set(&e, TX_EINVAL, "\"%s\" matches %s%d transactions; give one of these ids", a->operands[0],
                n >= m->limit ? "at least " : "", n);
    (void)request_report_error(a, EXIT_REFUSED, &e);
    short_id_print_candidates(m->found);
    if (n == 0)
        fputs(ABSENT_TEXT, stderr);
    if (n == 0 && m->walk.covered != NULL)
        history_walk_print_period(&m->walk, stderr);
    return EXIT_REFUSED;
}

enum exit_status show_past_find(const struct arguments *a, char id[TXID_TEXT_SIZE])
{
    struct matches m = {.limit = SHORT_ID_CANDIDATES + 1};
    cJSON *question, *listed;
    struct arguments limited = *a;
    enum exit_status status;

    if (*a->operands[0] == '\0' || strlen(a->operands[0]) >= TXID_TEXT_SIZE) {
        complain("\"%s\" is not a transaction's id or name; txadmin history lists them", a->operands[0]);
        return EXIT_USAGE;
    }
    question = request_question("transactions");
    cJSON_AddTrueToObject(question, "all");
    cJSON_AddStringToObject(question, "name", a->operands[0]);
    limited.limit = (unsigned)m.limit;
    status = list_fetch(&limited, question, "transactions", &listed);
    cJSON_Delete(question);
    if (status != EXIT_DONE)
        return status;
    m.found = json_member(listed, "transactions");
    if (json_is_true(listed, "ask_history"))
        status = search_history(a, &m, "id_or_name", a->operands[0]);
    if (status == EXIT_DONE)
        status = judge_matches(a, &m, id);
    history_walk_release(&m.walk);
    cJSON_Delete(listed);
    return status;
}

/* By id */

static void print_text(cJSON *t)
{
    struct table table;
    const cJSON *b;

    clean_texts(t);
    printf("Transaction  %s\n", json_text(t, "id"));
    if (*json_text(t, "name") != '\0')
        printf("Name         %s\n", json_text(t, "name"));
    printf("State        finished, and found in the history\n");
    printf("Verdict      %s, decided by %s at %s\n", json_text(t, "verdict"), json_text(t, "origin"),
           json_text(t, "time"));
    if (*json_text(t, "reason") != '\0')
        printf("Reason       %s\n", json_text(t, "reason"));
    if (*json_text(t, "application") != '\0')
        printf("Application  %s\n", json_text(t, "application"));
    table_init(&table, ">BRANCH|RESOURCE|KIND|EVIDENCE");
    cJSON_ArrayForEach(b, json_member(t, "branches"))
    {
        table_add_number(&table, number_of(b, "branch"));
        table_add(&table, json_text(b, "resource"));
        table_add(&table, json_text(b, "kind"));
        table_add(&table, or_dash(json_text(b, "evidence")));
    }
    if (!table_empty(&table))
        printf("\n");
    table_print(&table);
}

static enum exit_status print_json(cJSON *t)
{
    cJSON *answer = cJSON_CreateObject();

    cJSON_AddStringToObject(t, "state", "finished");
    cJSON_AddTrueToObject(t, "from_history");
    cJSON_AddTrueToObject(answer, "ok");
    cJSON_AddItemReferenceToObject(answer, "transaction", t);
    return request_print_answer(answer);
}

enum exit_status show_past_print(const struct arguments *a, const char *id, cJSON *refusal)
{
    struct matches m = {.found = cJSON_CreateArray(), .limit = 1};
    enum exit_status status = search_history(a, &m, "id", id);
    cJSON *t = cJSON_GetArrayItem(m.found, 0);

    if (status == EXIT_DONE && t == NULL) {
        cJSON_AddItemReferenceToObject(refusal, "covered", m.walk.covered);
        status = request_check(a, &refusal);
        if (!a->json) {
            fputs("The history has no decision for it. Check the id; most rollbacks, and commits in one "
                  "database,\nare not logged. ",
                  stderr);
            history_walk_print_period(&m.walk, stderr);
        }
    } else if (status == EXIT_DONE && a->json) {
        status = print_json(t);
    } else if (status == EXIT_DONE) {
        print_text(t);
    }
    cJSON_Delete(refusal);
    cJSON_Delete(m.found);
    history_walk_release(&m.walk);
    return status;
}
