/* finish: resolves what is proven after a restore, and reports the rest. */
#include "coordinator/txadmin/restore/finish.h"

#include <poll.h>
#include <string.h>

#include "coordinator/txadmin/list.h"
#include "coordinator/txadmin/output.h"
#include "coordinator/txadmin/request.h"
#include "coordinator/txadmin/resolve_all.h"
#include "libtx/shared/util/clock.h"

/* Both waits only gather evidence. If one ends without it, the transactions remain. */
enum { EVIDENCE_WAIT_MS = 20000, EVIDENCE_POLL_MS = 500 };

enum exit_status finish_ask_operator(const struct arguments *a)
{
    enum exit_status status = a->yes ? EXIT_DONE : confirm_possible();

    if (status != EXIT_DONE || a->yes)
        return status;
    return confirm("This group will roll back prepared branches that the original group has left.\n"
                   "If the original still runs and uses the same databases, that splits its transactions.");
}

/* Waiting */

static size_t count_agents(const cJSON *answer)
{
    cJSON *names = cJSON_CreateObject();
    const cJSON *resource, *agent;
    size_t n;

    cJSON_ArrayForEach(resource, json_member(answer, "resources"))
    {
        cJSON_ArrayForEach(agent, json_member(resource, "served_by"))
        {
            const char *name = json_text(agent, "agent"), *state = json_text(agent, "state");

            if ((strcmp(state, "serving") == 0 || strcmp(state, "spare") == 0) &&
                json_member(names, name) == NULL)
                cJSON_AddTrueToObject(names, name);
        }
    }
    n = (size_t)cJSON_GetArraySize(names);
    cJSON_Delete(names);
    return n;
}

/* A surviving agent remembers the lost group's orders, but needs a moment to find the new leader. */
static enum exit_status await_agents(const struct finishing *f)
{
    uint64_t deadline_ms = clock_now_ms() + EVIDENCE_WAIT_MS;
    cJSON *question = request_question("resources"), *answer;
    enum exit_status status;

    while ((status = list_fetch(f->group, question, "resources", &answer)) == EXIT_DONE) {
        size_t n = count_agents(answer);

        cJSON_Delete(answer);
        if (n >= f->n_agents)
            break;
        if (clock_now_ms() > deadline_ms) {
            complain(
                "warning: only %zu of %zu running agents have connected. The others may remember decisions, "
                "so read their logs, but don't restart them",
                n, f->n_agents);
            break;
        }
        progress_show("Agents that have connected", n, f->n_agents);
        poll(NULL, 0, EVIDENCE_POLL_MS);
    }
    progress_end();
    cJSON_Delete(question);
    return status;
}

static bool may_change_soon(const cJSON *answer)
{
    const cJSON *t;

    cJSON_ArrayForEach(t, json_member(answer, "transactions"))
    {
        if (strcmp(json_text(t, "action"), "wait") == 0)
            return true;
    }
    return cJSON_GetArraySize(json_member(answer, "unanswered")) > 0;
}

/* Moves the transactions that are done to `resolved`. Drops those that had finished by themselves. */
static void take_resolved(cJSON *transactions, cJSON *resolved)
{
    for (cJSON *t = cJSON_GetArrayItem(transactions, 0), *next; t != NULL; t = next) {
        next = t->next;
        if (!json_is_true(t, "done"))
            continue;
        cJSON_DetachItemViaPointer(transactions, t);
        if (strcmp(json_text(t, "action"), "forget") == 0 || !cJSON_AddItemToArray(resolved, t))
            cJSON_Delete(t);
    }
}

/* After EXIT_DONE the caller frees *answer, which lists only what is left. */
static enum exit_status resolve_patiently(const struct finishing *f, cJSON *resolved, cJSON **answer)
{
    uint64_t deadline_ms = clock_now_ms() + EVIDENCE_WAIT_MS;
    enum exit_status status;

    while ((status = resolve_all_quietly(f->group, answer)) == EXIT_DONE) {
        take_resolved(json_member(*answer, "transactions"), resolved);
        if (!may_change_soon(*answer) || clock_now_ms() > deadline_ms)
            break;
        cJSON_Delete(*answer);
        progress_show_text("Waiting for resources that do not answer, and for young transactions");
        poll(NULL, 0, EVIDENCE_POLL_MS);
    }
    progress_end();
    return status;
}

/* Reporting */

static bool has_same_advice(const cJSON *one, const cJSON *other)
{
    return strcmp(json_text(one, "action"), json_text(other, "action")) == 0 &&
           strcmp(json_text(one, "reason"), json_text(other, "reason")) == 0;
}

/* Adds "unconfirmed" to the transactions that a survivor's log has decided. Returns whether there is one. */
static bool mark_unconfirmed(cJSON *transactions, const cJSON *unconfirmed)
{
    const cJSON *decision;
    bool has_any = false;
    cJSON *t;

    cJSON_ArrayForEach(t, transactions)
    {
        cJSON *marks = cJSON_AddObjectToObject(t, "unconfirmed");

        cJSON_ArrayForEach(decision, unconfirmed)
        {
            const char *host = json_text(decision, "host");

            if (strcmp(json_text(decision, "id"), json_text(t, "id")) != 0 || json_member(marks, host) != NULL)
                continue;
            cJSON_AddStringToObject(marks, host, json_text(decision, "decision"));
            has_any = true;
        }
    }
    return has_any;
}

static void print_id(FILE *out, const cJSON *t)
{
    const cJSON *mark;

    fprintf(out, "    %s", json_text(t, "id"));
    cJSON_ArrayForEach(mark, json_member(t, "unconfirmed"))
    {
        fprintf(out, " (unconfirmed %s in the log of %s)", mark->valuestring, mark->string);
    }
    fputc('\n', out);
}

/* Prints each advice once, followed by its transactions. */
static void print_by_advice(FILE *out, const cJSON *transactions)
{
    const cJSON *t;

    cJSON_ArrayForEach(t, transactions)
    {
        const cJSON *first = transactions->child;

        while (!has_same_advice(first, t))
            first = first->next;
        if (first != t)
            continue;
        fprintf(out, "  %s: %s\n", json_text(t, "action"), json_text(t, "reason"));
        for (const cJSON *other = t; other != NULL; other = other->next) {
            if (has_same_advice(t, other))
                print_id(out, other);
        }
    }
}

static void print_left(const struct finishing *f, const cJSON *answer)
{
    cJSON *transactions = json_member(answer, "transactions");
    bool has_unconfirmed = mark_unconfirmed(transactions, f->unconfirmed);
    const cJSON *item;

    fprintf(f->out, "\nThese are left to you, and keep their locks:\n");
    print_by_advice(f->out, transactions);
    cJSON_ArrayForEach(item, json_member(answer, "unfinished"))
    {
        fprintf(f->out, "  %s is decided, but not finished: %s\n", json_text(item, "id"),
                json_text(item, "next"));
    }
    cJSON_ArrayForEach(item, json_member(answer, "unanswered"))
    {
        fprintf(f->out, "  any in %s, which does not answer: %s\n", json_text(item, "resource"),
                json_text(item, "unanswered"));
    }
    if (has_unconfirmed)
        fprintf(f->out,
                "An unconfirmed decision counts only if that node was running and connected until the group "
                "failed.\n");
    fprintf(f->out,
            "Decide each \"look\" with txadmin resolve ID commit or abort, as\n\"Decide the remaining "
            "transactions\" in operations/recover.md in "
            "the manual says.\nDon't restart an agent before that, because it would forget the lost "
            "group's orders. Then repeat this command%s.\n",
            f->has_named_lost ? " without --lost" : "");
}

enum exit_status finish_resolve(const struct finishing *f, cJSON *result)
{
    static const char *const members[] = {"left", "transactions", "unfinished", "unanswered"};
    cJSON *resolved = cJSON_AddArrayToObject(result, "resolved"), *answer;
    enum exit_status status = await_agents(f);

    if (status == EXIT_DONE)
        status = resolve_patiently(f, resolved, &answer);
    if (cJSON_GetArraySize(resolved) > 0) {
        fprintf(f->out, "\nResolved %s with a proven decision:\n",
                count_text((uint64_t)cJSON_GetArraySize(resolved), "transaction"));
        print_by_advice(f->out, resolved);
    }
    if (status != EXIT_DONE)
        return status;
    if (number_of(answer, "left") > 0) {
        print_left(f, answer);
        status = EXIT_FINDINGS;
    } else {
        fprintf(f->out, "\nNo transaction waits for a decision.\n");
    }
    for (size_t i = 0; i < sizeof members / sizeof *members; i++)
        cJSON_AddItemToObjectCS(result, members[i],
                                cJSON_DetachItemFromObjectCaseSensitive(answer, members[i]));
    cJSON_Delete(answer);
    return status;
}

void finish_print_reminders(FILE *out)
{
    fprintf(out,
            "The keys are those of the restored ledger. Read txadmin key list, and REVOKE AGAIN each key that "
            "you have revoked since.\nWhen no application needs the outcomes of resolved transactions any "
            "more, run txadmin forget --all.\n");
}
