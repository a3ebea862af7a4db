/* resolve: the commands resolve and forget. They show the transaction, ask for a confirmation, and act. */
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "coordinator/txadmin/commands/commands.h"
#include "coordinator/txadmin/commands/short_id.h"
#include "coordinator/txadmin/output.h"
#include "coordinator/txadmin/request.h"
#include "coordinator/txadmin/resolve_all.h"
#include "libtx/shared/util/err.h"
#include "libtx/shared/util/json.h"

static cJSON *transaction_question(const char *command, const char *id)
{
    cJSON *question = request_question(command);

    cJSON_AddStringToObject(question, "id", id);
    return question;
}

/* Finds the whole id. Without --yes, first checks that there is a terminal for the confirmation. */
static enum exit_status find_id(const struct arguments *a, enum short_id_use use, char id[TXID_TEXT_SIZE])
{
    enum exit_status status = a->yes ? EXIT_DONE : confirm_possible();

    if (status == EXIT_DONE)
        status = short_id_expand(a, use, id);
    if (status == EXIT_DONE && a->yes && !a->json && strcmp(id, a->operands[0]) != 0)
        printf("Transaction  %s\n", id);
    return status;
}

/* Fetches the transaction, and shows it if the operator will be asked for a confirmation. */
static enum exit_status show_first(const struct arguments *a, const char *id, cJSON **answer)
{
    enum exit_status status = request_ask(a, transaction_question("show", id), answer);

    if (status == EXIT_DONE && !a->yes)
        show_print(json_member(*answer, "transaction"));
    return status;
}

static bool is_verdict(const char *word)
{
    return strcmp(word, "commit") == 0 || strcmp(word, "abort") == 0;
}

/* Returns the verdict that the coordinator recommends. Returns NULL if it recommends none, after it has printed
 * the reason. */
static const char *advised_verdict(const struct arguments *a, const cJSON *advice)
{
    const char *action = json_text(advice, "action");

    if (is_verdict(action))
        return action[0] == 'c' ? "commit" : "abort";
    complain("there is no verdict to recommend%s%s", *json_text(advice, "reason") != '\0' ? ": " : "",
             json_text(advice, "reason"));
    if (a->json)
        request_print_failure(TX_EREFUSED);
    return NULL;
}

/* Asks for a confirmation. An operator who decides against the advice must type the verdict itself instead of
 * "yes". */
static enum exit_status confirm_verdict(const char *verdict, const cJSON *advice)
{
    const char *risk = json_text(advice, "risk");
    char question[640];

    if (*risk != '\0' && strcmp(verdict, json_text(advice, "action")) != 0) {
        snprintf(question, sizeof question, "Careful: %s. It cannot be undone.", risk);
        return confirm_word(question, verdict);
    }
    return confirm(strcmp(verdict, "commit") == 0
                       ? "This commits every branch that is prepared. A branch that was never prepared is "
                         "lost, and may not be\n"
                         "listed: its changes will be missing, although the others commit. It cannot be undone."
                       : "This rolls every branch back. The transaction's changes are lost in all resources.\n"
                         "It cannot be undone.");
}

/* Takes the recommended verdict if the operator has given none, and asks for a confirmation. */
static enum exit_status choose_verdict(const struct arguments *a, const char *id, const char **verdict)
{
    const cJSON *advice;
    cJSON *answer;
    enum exit_status status = show_first(a, id, &answer);

    if (status != EXIT_DONE)
        return status;
    advice = json_member(json_member(answer, "transaction"), "advice");
    if (*verdict == NULL)
        *verdict = advised_verdict(a, advice);
    if (*verdict == NULL)
        status = EXIT_REFUSED;
    else if (!a->yes)
        status = confirm_verdict(*verdict, advice);
    cJSON_Delete(answer);
    return status;
}

static enum exit_status resolve_transaction(const struct arguments *a, const char *id, const char *verdict)
{
    enum exit_status status = verdict != NULL && a->yes ? EXIT_DONE : choose_verdict(a, id, &verdict);
    cJSON *question;

    if (status != EXIT_DONE)
        return status;
    question = transaction_question("resolve", id);
    cJSON_AddStringToObject(question, "verdict", verdict);
    return request_act(a, question,
                       strcmp(verdict, "commit") == 0
                           ? "Decided: commit. Agents finish the branches; see txadmin show."
                           : "Decided: abort. Agents finish the branches; see txadmin show.");
}

/* Prints the usage and returns false, unless the operator has named either one transaction or --all. */
static bool names_subject(const struct arguments *a, const char *usage)
{
    if ((a->n_operands == 0) == a->all)
        return true;
    complain("usage: txadmin [OPTION...] %s", usage);
    return false;
}

enum exit_status cmd_resolve(const struct arguments *a)
{
    const char *verdict = a->n_operands == 2 ? a->operands[1] : NULL;
    char id[TXID_TEXT_SIZE];
    enum exit_status status;

    if (!names_subject(a, "resolve ID [commit|abort|rollback], or resolve --all"))
        return EXIT_USAGE;
    if (a->all)
        return resolve_all(a);
    if (verdict != NULL && (strcasecmp(verdict, "rollback") == 0 || strcasecmp(verdict, "abort") == 0))
        verdict = "abort";
    if (verdict != NULL && strcasecmp(verdict, "commit") == 0)
        verdict = "commit";
    if (verdict != NULL && !is_verdict(verdict)) {
        complain("a transaction is resolved as commit, abort or rollback, not \"%s\"", verdict);
        return EXIT_USAGE;
    }
    status = find_id(a, a->yes ? SHORT_ID_CERTAIN : SHORT_ID_LASTING, id);
    return status == EXIT_DONE ? resolve_transaction(a, id, verdict) : status;
}

enum exit_status cmd_forget(const struct arguments *a)
{
    char id[TXID_TEXT_SIZE];
    enum exit_status status;
    cJSON *answer;

    if (!names_subject(a, "forget ID, or forget --all"))
        return EXIT_USAGE;
    if (a->all)
        return forget_all(a);
    /* Accept a short id even during an outage, because the ledger has all heuristic outcomes. */
    status = find_id(a, SHORT_ID_LASTING, id);
    if (status == EXIT_DONE && !a->yes) {
        status = show_first(a, id, &answer);
        if (status != EXIT_DONE)
            return status;
        status = confirm(show_is_harmless(json_member(answer, "transaction"))
                             ? "This drops the record from the list."
                             : "This drops the heuristic outcome from the list. Check and repair the data "
                               "first:\nnothing will remind you of it afterwards.");
        cJSON_Delete(answer);
    }
    return status == EXIT_DONE ? request_act(a, transaction_question("forget", id), "Forgotten.") : status;
}

enum exit_status cmd_confirm_restart(const struct arguments *a)
{
    enum exit_status status = a->yes ? EXIT_DONE : confirm_possible();

    if (status == EXIT_DONE && !a->yes)
        status = confirm("The group will roll back undecided transactions from before its restart.\n"
                         "If its coordinators have started from an old image, that can split them.");
    if (status != EXIT_DONE)
        return status;
    return request_act(a, request_question("confirm_restart"), "Confirmed: the coordinators' data is current.");
}
