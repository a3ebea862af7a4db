/* show: prints one transaction with its branches, their locks, and the sessions that they block. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "coordinator/txadmin/commands/commands.h"
#include "coordinator/txadmin/commands/short_id.h"
#include "coordinator/txadmin/commands/show_past.h"
#include "coordinator/txadmin/output.h"
#include "coordinator/txadmin/request.h"
#include "coordinator/txadmin/table.h"
#include "libtx/shared/protocol/question.h"
#include "libtx/shared/util/utf8.h"

/* An agent reports at most this many locks and blocked sessions of a branch. */
enum { SHOWN_LOCKS = 100, SHOWN_BLOCKED = 50 };

static bool is_none(const char *text)
{
    return *text == '\0' || strcmp(text, "none") == 0;
}

bool show_is_harmless(const cJSON *transaction)
{
    return !is_none(json_text(transaction, "heuristic")) && cJSON_IsFalse(json_member(transaction, "suspect"));
}

bool show_is_finishing(const cJSON *transaction)
{
    const cJSON *b;

    cJSON_ArrayForEach(b, json_member(transaction, "branches"))
    {
        const char *state = json_text(b, "state");

        if (strcmp(state, "committing") == 0 || strcmp(state, "rolling back") == 0)
            return true;
    }
    return false;
}

static void print_head(const cJSON *t)
{
    printf("Transaction  %s\n", json_text(t, "id"));
    if (*json_text(t, "name") != '\0')
        printf("Name         %s\n", json_text(t, "name"));
    printf("State        %s\n", json_text(t, "state"));
    if (is_none(json_text(t, "verdict")))
        printf("Verdict      none yet\n");
    else
        printf("Verdict      %s, decided by %s\n", json_text(t, "verdict"), json_text(t, "origin"));
    if (*json_text(t, "reason") != '\0')
        printf("Reason       %s\n", json_text(t, "reason"));
    if (show_is_harmless(t))
        printf("Outcome      as decided%s\n", show_is_finishing(t) ? " so far" : "");
    else if (!is_none(json_text(t, "heuristic")))
        printf("Outcome      %s\n", json_text(t, "heuristic"));
    printf("Age          %s\n", age_text(number_of(t, "age_ms")));
    printf("Session      %" PRIu64 " (%s)%s%s\n", number_of(t, "session"),
           *json_text(t, "session_state") != '\0' ? json_text(t, "session_state") : "not known",
           *json_text(t, "application") != '\0' ? ", application " : "", json_text(t, "application"));
}

/* Returns how long the branch has been prepared, or "yes" if no scan has measured that yet. The agent's
 * inspection takes precedence, because it is newer than the last scan. */
static const char *prepared_text(const cJSON *branch)
{
    const cJSON *inspection = json_member(branch, "inspection");
    uint64_t ms = number_of(branch, "prepared_ms");

    if (inspection != NULL && !json_is_true(inspection, "prepared"))
        return "no";
    if (ms > 0)
        return age_text(ms);
    return inspection != NULL ? "yes" : "-";
}

static void add_problem(struct table *table, const cJSON *branch)
{
    const char *problem = json_text(branch, "problem"), *unanswered = json_text(branch, "unanswered");
    char text[600];

    utf8_format(text, sizeof text, "%s%s%s", problem, *problem != '\0' && *unanswered != '\0' ? "; " : "",
                unanswered);
    table_add(table, or_dash(text));
}

/* Prints a table after an empty line. Prints nothing if it has no rows. */
static void print_section(struct table *table)
{
    if (!table_empty(table))
        printf("\n");
    table_print(table);
}

static bool has_service(const cJSON *branches)
{
    const cJSON *b;

    cJSON_ArrayForEach(b, branches)
    {
        if (*json_text(b, "service") != '\0')
            return true;
    }
    return false;
}

static void print_branches(const cJSON *branches)
{
    bool shows_service = has_service(branches);
    struct table table;
    const cJSON *b;

    table_init(&table, shows_service ? ">BRANCH|RESOURCE|SERVICE|KIND|STATE|PREPARED|OWNER|PROBLEM"
                                     : ">BRANCH|RESOURCE|KIND|STATE|PREPARED|OWNER|PROBLEM");
    cJSON_ArrayForEach(b, branches)
    {
        table_add_number(&table, number_of(b, "branch"));
        table_add(&table, json_text(b, "resource"));
        if (shows_service)
            table_add(&table, or_dash(json_text(b, "service")));
        table_add(&table, json_text(b, "kind"));
        table_add(&table,
                  is_none(json_text(b, "heuristic")) ? json_text(b, "state") : json_text(b, "heuristic"));
        table_add(&table, prepared_text(b));
        table_add(&table, or_dash(json_text(json_member(b, "inspection"), "owner")));
        add_problem(&table, b);
    }
    print_section(&table);
}

static void print_incomplete(const cJSON *t)
{
    if (!json_is_true(t, "incomplete"))
        return;
    printf(
        "\nThe transaction may have more branches: one that was never prepared can vanish without a trace.\n");
    if (*json_text(t, "unseen") != '\0')
        printf("Also, %s.\n", json_text(t, "unseen"));
    if (!json_is_true(t, "left_to_operator"))
        printf("A commit could split the transaction. An abort cannot, because nothing is decided yet.\n");
}

static void print_omissions(const cJSON *branches, const char *list, int limit)
{
    const cJSON *b;

    cJSON_ArrayForEach(b, branches)
    {
        if (cJSON_GetArraySize(json_member(json_member(b, "inspection"), list)) >= limit)
            printf("(only the first %d of branch %" PRIu64 " in %s are listed)\n", limit,
                   number_of(b, "branch"), json_text(b, "resource"));
    }
}

static void print_locks(const cJSON *branches)
{
    struct table table;
    const cJSON *b, *lock;

    table_init(&table, "LOCKED IN|TYPE|OBJECT|MODE");
    cJSON_ArrayForEach(b, branches)
    {
        cJSON_ArrayForEach(lock, json_member(json_member(b, "inspection"), "locks"))
        {
            table_add(&table, json_text(b, "resource"));
            table_add(&table, or_dash(json_text(lock, "type")));
            table_add(&table, or_dash(json_text(lock, "relation")));
            table_add(&table, json_text(lock, "mode"));
        }
    }
    print_section(&table);
    print_omissions(branches, "locks", SHOWN_LOCKS);
}

static void print_blocked(const cJSON *branches)
{
    struct table table;
    const cJSON *b, *s;

    table_init(&table, "BLOCKED IN|>PID|USER|APPLICATION|>WAITING|QUERY");
    cJSON_ArrayForEach(b, branches)
    {
        cJSON_ArrayForEach(s, json_member(json_member(b, "inspection"), "blocked"))
        {
            table_add(&table, json_text(b, "resource"));
            table_add_number(&table, number_of(s, "pid"));
            table_add(&table, or_dash(json_text(s, "user")));
            table_add(&table, or_dash(json_text(s, "application")));
            table_add(&table, age_text(number_of(s, "waiting_ms")));
            table_add(&table, or_dash(json_text(s, "query")));
        }
    }
    print_section(&table);
    print_omissions(branches, "blocked", SHOWN_BLOCKED);
}

static void print_uncertain_blocking(const cJSON *branches)
{
    const cJSON *b;

    cJSON_ArrayForEach(b, branches)
    {
        const cJSON *inspection = json_member(b, "inspection");

        if (cJSON_IsFalse(json_member(inspection, "connected")) &&
            cJSON_GetArraySize(json_member(inspection, "blocked")) > 0)
            printf("\nThe sessions in %s may wait for another branch: MariaDB does not distinguish branches "
                   "whose session has ended.\n",
                   json_text(b, "resource"));
        if (cJSON_IsTrue(json_member(inspection, "stale")))
            printf("\nThe locks and blocked sessions in %s may be out of date: InnoDB refreshes them only if "
                   "nobody has read them for 100 ms.\n",
                   json_text(b, "resource"));
    }
}

/* Prints the commands of one Redis branch. The agent reports their keys, but not their values. */
static void print_commands(const cJSON *branch)
{
    const cJSON *inspection = json_member(branch, "inspection"),
                *commands = json_member(inspection, "commands"), *c;
    int shown = cJSON_GetArraySize(commands);
    struct table table;

    if (shown == 0)
        return;
    printf("\nBranch %" PRIu64 " in %s holds no locks and blocks nobody. Its commit runs:\n",
           number_of(branch, "branch"), json_text(branch, "resource"));
    table_init(&table, "COMMAND|KEY");
    cJSON_ArrayForEach(c, commands)
    {
        table_add(&table, json_text(c, "command"));
        table_add(&table, json_text(c, "key"));
    }
    table_print(&table);
    if (number_of(inspection, "command_count") > (uint64_t)shown)
        printf("(only the first %d of %" PRIu64 " commands are listed)\n", shown,
               number_of(inspection, "command_count"));
}

static void add_numbers(struct table *table, const cJSON *numbers)
{
    const cJSON *number;
    char text[256];
    size_t n = 0;

    text[0] = '\0';
    cJSON_ArrayForEach(number, numbers)
    {
        if (n < sizeof text)
            n += (size_t)snprintf(text + n, sizeof text - n, "%s%d", n > 0 ? ", " : "", number->valueint);
    }
    table_add(table, or_dash(text));
}

/* Prints what the databases and their agents know about a transaction whose decision is lost. */
static void print_recollections(const cJSON *recollections)
{
    struct table table;
    const cJSON *w;

    table_init(&table, "RESOURCE|BEGUN BY AGENT|PREPARED|COMMITTED|DECISION AT AGENT|PROBLEM");
    cJSON_ArrayForEach(w, recollections)
    {
        const cJSON *trace = json_member(w, "trace");

        table_add(&table, json_text(w, "resource"));
        add_numbers(&table, json_member(trace, ANSWER_BEGUN));
        add_numbers(&table, json_member(trace, ANSWER_PREPARED));
        add_numbers(&table, json_member(trace, ANSWER_COMMITTED));
        table_add(&table, or_dash(json_text(trace, ANSWER_VERDICT)));
        table_add(&table, or_dash(json_text(w, "unanswered")));
    }
    print_section(&table);
}

static void print_advice(const cJSON *advice)
{
    const char *action = json_text(advice, "action"), *risk = json_text(advice, "risk");

    if (*action != '\0')
        printf("Advice: %s: %s%s%s\n", action, json_text(advice, "reason"), *risk != '\0' ? ". Careful: " : "",
               risk);
}

void show_print(const cJSON *transaction)
{
    const cJSON *branches = json_member(transaction, "branches"), *b;

    print_head(transaction);
    print_branches(branches);
    print_incomplete(transaction);
    print_locks(branches);
    print_blocked(branches);
    print_uncertain_blocking(branches);
    cJSON_ArrayForEach(b, branches)
    {
        print_commands(b);
    }
    print_recollections(json_member(transaction, "witnesses"));
    if (*json_text(transaction, "next") != '\0')
        printf("\nNext: %s\n", json_text(transaction, "next"));
    if (json_is_true(transaction, "left_to_operator"))
        print_advice(json_member(transaction, "advice"));
}

/* A part of a listed transaction's id takes precedence over a name. */
static enum exit_status find_id(const struct arguments *a, char id[TXID_TEXT_SIZE])
{
    enum exit_status status;

    if (!short_id_read(a->operands[0], id))
        return show_past_find(a, id);
    status = short_id_expand(a, SHORT_ID_LISTED, id);
    return status == EXIT_DONE && *id == '\0' ? show_past_find(a, id) : status;
}

enum exit_status cmd_show(const struct arguments *a)
{
    char id[TXID_TEXT_SIZE];
    cJSON *question, *answer;
    enum exit_status status = find_id(a, id);

    if (status != EXIT_DONE)
        return status;
    question = request_question("show");
    cJSON_AddStringToObject(question, "id", id);
    status = request_exchange(a, question, &answer);
    if (status == EXIT_DONE && request_take_flag(answer, "ask_history"))
        return show_past_print(a, id, answer);
    if (status == EXIT_DONE)
        status = request_check(a, &answer);
    if (status != EXIT_DONE)
        return status;
    if (a->json)
        return request_print_answer(answer);
    show_print(json_member(answer, "transaction"));
    cJSON_Delete(answer);
    return EXIT_DONE;
}
