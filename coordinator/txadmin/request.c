/* request: sends txadmin's question, repeats it while the failure is temporary, and reports the result. */
#include "coordinator/txadmin/request.h"

#include <poll.h>
#include <stdio.h>
#include <string.h>

#include "coordinator/txadmin/credentials.h"
#include "coordinator/txadmin/output.h"
#include "libtx/client/requests/rpc_admin.h"
#include "libtx/shared/util/json.h"
#include "libtx/shared/util/utf8.h"

enum {
    ASK_PAUSE_MS = 200, /* the pause before a question is repeated */
    ASK_LAST_MS = 700,  /* a question is not repeated this close to the deadline, so that its answer arrives */
};

struct asking {
    const struct arguments *arguments;
    struct rpcs *rpcs;
    const char *question, *probe;
    uint64_t deadline_ms;
    bool may_have_acted; /* the outcome of an earlier copy of the question is unknown */
    bool is_passing;     /* the latest answer reports a temporary state */
    cJSON *unsure;       /* the latest earlier answer with TX_EUNKNOWN, or NULL */
    cJSON *answer;
    struct tx_error error;
};

/* Returns whether the question changes the group's nodes or pauses commits, which may take minutes. */
static bool may_take_long(const cJSON *question)
{
    return strncmp(json_text(question, "verb"), "node_", 5) == 0 ||
           cJSON_HasObjectItem(question, "max_pause_ms");
}

bool request_take_flag(cJSON *answer, const char *name)
{
    bool is_set = json_is_true(answer, name);

    cJSON_DeleteItemFromObjectCaseSensitive(answer, name);
    return is_set;
}

/* Keeps the refusal's text as a note, because the operator may have named something that never existed. */
static void turn_into_success(cJSON *answer)
{
    char note[TEXT_LIMIT + 128];

    snprintf(note, sizeof note, "The request was sent again, and nothing was left to do: %s",
             json_text(answer, "error"));
    cJSON_ReplaceItemInObjectCaseSensitive(answer, "ok", cJSON_CreateTrue());
    cJSON_DeleteItemFromObjectCaseSensitive(answer, "code");
    cJSON_DeleteItemFromObjectCaseSensitive(answer, "error");
    cJSON_DeleteItemFromObjectCaseSensitive(answer, "note");
    cJSON_AddStringToObject(answer, "note", note);
}

static bool is_unknown(const cJSON *answer)
{
    const cJSON *code = json_member(answer, "code");

    return cJSON_IsNumber(code) && code->valueint == TX_EUNKNOWN;
}

/* Returns false if the answer reports a temporary state, and there is time to ask again. A change that is
 * refused as already made is a success if an earlier copy of this question may have made it. */
static bool accept_answer(struct asking *q, const struct rpc *rpc)
{
    q->may_have_acted = q->may_have_acted || is_unknown(q->answer) || rpc->unanswered > 1;
    if (request_take_flag(q->answer, "in_effect") && q->may_have_acted)
        turn_into_success(q->answer);
    q->is_passing = request_take_flag(q->answer, "ask_again");
    return !q->is_passing || clock_now_ms() + ASK_LAST_MS >= q->deadline_ms;
}

/* Sets q->answer or q->error. Returns false to ask again. If the node was in no group, another may be. */
static bool ask_once(struct asking *q, struct rpc *rpc)
{
    const struct wire_message *reply;
    const char *outside;
    int rc = rpc_admin(rpc, q->rpcs, q->question, q->probe, q->deadline_ms, &reply, &q->error);

    q->answer = rc == TX_OK ? json_parse(reply->admin.json) : NULL;
    if (rc == TX_OK && q->answer == NULL)
        err_set(&q->error, TX_EPROTO, "the coordinator sent an invalid answer");
    outside = rc == TX_EREFUSED ? q->error.msg : json_text(q->answer, "outside");
    if (*outside != '\0' && rpcs_skip_outsider(q->rpcs, outside))
        return false;
    return q->answer == NULL || accept_answer(q, rpc);
}

static void describe_silence(const struct arguments *a, const struct rpc_attempts *attempts)
{
    if (attempts->unreachable_leader != NULL && !attempts->is_leaderless)
        complain_quietly("no leader answered within %s: %s. So " UNREACHABLE_LEADER_CAUSE
                         ": " UNREACHABLE_LEADER_REMEDY,
                         age_text(a->timeout_ms), attempts->text, attempts->unreachable_leader);
    else if (attempts->has_reached)
        complain_quietly("no leader answered within %s%s: %s", age_text(a->timeout_ms),
                         attempts->is_leaderless ? " (no majority)" : "", attempts->text);
    else if (attempts->has_unresolved)
        complain_quietly("no coordinator can be reached within %s: %s", age_text(a->timeout_ms),
                         attempts->text);
    else
        complain_quietly("no coordinator can be reached at %s within %s; is txcoordd running?", a->coordinators,
                         age_text(a->timeout_ms));
}

static enum exit_status describe_failure(struct asking *q, const struct rpc *rpc)
{
    int code = q->error.code;
    bool all_refused = code == TX_EREFUSED || (code == TX_EDENIED && rpc->reply.type != WIRE_ERROR);
    struct rpc_attempts attempts;

    rpcs_list_attempts(q->rpcs, &attempts);
    if (code == TX_ETIMEOUT || code == TX_EUNREACHABLE) {
        describe_silence(q->arguments, &attempts);
        q->error.code = TX_EUNREACHABLE;
        return EXIT_SILENCE;
    }
    complain_quietly("%s", all_refused ? attempts.text : q->error.msg);
    return code == TX_EDENIED ? EXIT_DENIED : EXIT_REFUSED;
}

static void move_answer(cJSON **to, cJSON **from)
{
    cJSON_Delete(*to);
    *to = *from;
    *from = NULL;
}

/* Keeps an unknown outcome as the result unless a later answer is definite, because the change may have taken
 * effect. */
static enum exit_status ask_group(struct asking *q)
{
    enum exit_status status;
    struct rpc rpc;

    while (!ask_once(q, &rpc)) {
        rpc_end(&rpc);
        if (is_unknown(q->answer))
            move_answer(&q->unsure, &q->answer);
        cJSON_Delete(q->answer);
        poll(NULL, 0, ASK_PAUSE_MS);
    }
    if (q->unsure != NULL && (q->answer == NULL || q->is_passing))
        move_answer(&q->answer, &q->unsure);
    cJSON_Delete(q->unsure);
    status = q->answer != NULL ? EXIT_DONE : describe_failure(q, &rpc);
    rpc_end(&rpc);
    return status;
}

static enum exit_status connect_and_ask(struct asking *q)
{
    struct rpcs **kept = q->arguments->connection;
    const struct security *security;
    enum exit_status status;

    q->rpcs = kept != NULL ? *kept : NULL;
    if (q->rpcs == NULL && (credentials_open(q->arguments, &security, &q->error) != TX_OK ||
                            rpcs_new(&q->rpcs, q->arguments->coordinators, security, &q->error) != TX_OK)) {
        complain_quietly("%s", q->error.msg);
        q->error.code = TX_EINVAL;
        return EXIT_USAGE;
    }
    status = ask_group(q);
    if (kept != NULL)
        *kept = q->rpcs;
    else
        rpcs_free(q->rpcs);
    return status;
}

void request_disconnect(const struct arguments *a)
{
    if (*a->connection != NULL)
        rpcs_free(*a->connection);
    *a->connection = NULL;
}

void request_print_failure(int code)
{
    cJSON *answer = cJSON_CreateObject();

    cJSON_AddFalseToObject(answer, "ok");
    cJSON_AddNumberToObject(answer, "code", code);
    cJSON_AddStringToObject(answer, "error", complaint());
    (void)request_print_answer(answer);
}

enum exit_status request_report_error(const struct arguments *a, enum exit_status status,
                                      const struct tx_error *e)
{
    complain("%s", e->msg);
    if (a->json)
        request_print_failure(e->code);
    return status;
}

struct arguments request_for_batch(const struct arguments *a)
{
    struct arguments quiet = *a;

    quiet.json = false;
    quiet.limit = 0;
    return quiet;
}

enum exit_status request_end_batch(const struct arguments *a, enum exit_status status)
{
    static const int codes[] = {[EXIT_REFUSED] = TX_EREFUSED,
                                [EXIT_USAGE] = TX_EINVAL,
                                [EXIT_SILENCE] = TX_EUNREACHABLE,
                                [EXIT_DENIED] = TX_EDENIED};

    if (a->json && status != EXIT_DONE && status != EXIT_FINDINGS)
        request_print_failure(codes[status]);
    return status;
}

enum exit_status request_try(const struct arguments *a, cJSON *question, cJSON **answer, struct tx_error *e)
{
    char *text = cJSON_PrintUnformatted(question);
    struct asking q = {.arguments = a,
                       .question = text,
                       .probe = may_take_long(question) ? "{\"verb\":\"nodes\"}" : NULL,
                       .deadline_ms = clock_now_ms() + a->timeout_ms,
                       .error.code = TX_ENOMEM};
    enum exit_status status = EXIT_REFUSED;

    if (text != NULL)
        status = connect_and_ask(&q);
    else
        complain_quietly("out of memory");
    cJSON_free(text);
    cJSON_Delete(question);
    *answer = q.answer;
    *e = q.error;
    return status;
}

enum exit_status request_exchange(const struct arguments *a, cJSON *question, cJSON **answer)
{
    struct tx_error e;
    enum exit_status status = request_try(a, question, answer, &e);

    if (status == EXIT_DONE)
        return status;
    complaint_print();
    if (a->json)
        request_print_failure(e.code);
    return status;
}

static void complain_of_answer(const cJSON *answer)
{
    const cJSON *p;

    cJSON_ArrayForEach(p, cJSON_GetObjectItem(answer, "problems"))
    {
        complain("%s: %s", json_text(p, "resource"), json_text(p, "problem"));
    }
    complain("%s", json_text(answer, "error"));
}

enum exit_status request_check(const struct arguments *a, cJSON **answer)
{
    enum exit_status status;

    if (!a->json)
        clean_texts(*answer);
    if (json_is_true(*answer, "ok"))
        return EXIT_DONE;
    if (a->json) {
        status = request_print_answer(*answer);
    } else {
        complain_of_answer(*answer);
        cJSON_Delete(*answer);
        status = EXIT_REFUSED;
    }
    *answer = NULL;
    return status;
}

enum exit_status request_ask(const struct arguments *a, cJSON *question, cJSON **answer)
{
    enum exit_status status = request_exchange(a, question, answer);

    return status == EXIT_DONE ? request_check(a, answer) : status;
}

enum exit_status request_run(const struct arguments *a, cJSON *question)
{
    cJSON *answer;
    enum exit_status status = request_ask(a, question, &answer);

    if (status == EXIT_DONE)
        cJSON_Delete(answer);
    return status;
}

enum exit_status request_print_answer(cJSON *answer)
{
    char *text = cJSON_Print(answer);
    enum exit_status status = json_is_true(answer, "ok") ? EXIT_DONE : EXIT_REFUSED;

    if (text != NULL)
        utf8_repair(text);
    puts(text != NULL ? text : "{}");
    /* The command doctor must return the same exit status with and without --json. */
    if (status == EXIT_DONE && number_of(answer, "errors") > 0)
        status = EXIT_FINDINGS;
    cJSON_free(text);
    cJSON_Delete(answer);
    return status;
}

enum exit_status request_print(const struct arguments *a, cJSON *question)
{
    cJSON *answer;
    enum exit_status status = request_ask(a, question, &answer);

    return status == EXIT_DONE ? request_print_answer(answer) : status;
}

enum exit_status request_print_act(const struct arguments *a, cJSON *answer, const char *done)
{
    if (a->json)
        return request_print_answer(answer);
    printf("%s\n", done);
    if (*json_text(answer, "note") != '\0')
        printf("%s\n", json_text(answer, "note"));
    cJSON_Delete(answer);
    return EXIT_DONE;
}

enum exit_status request_act(const struct arguments *a, cJSON *question, const char *done)
{
    cJSON *answer;
    enum exit_status status = request_ask(a, question, &answer);

    return status == EXIT_DONE ? request_print_act(a, answer, done) : status;
}

cJSON *request_question(const char *command)
{
    cJSON *question = cJSON_CreateObject();

    cJSON_AddStringToObject(question, "verb", command);
    return question;
}
