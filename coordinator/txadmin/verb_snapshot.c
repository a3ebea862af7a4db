/* verb_snapshot: makes the agents export snapshots as of one moment, and keeps them open by regular renewals
 * until txadmin exits. See txadmin.h. */
#include <signal.h>
#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>

#include "coordinator/txadmin/command.h"
#include "coordinator/txadmin/points.h"
#include "coordinator/txadmin/table.h"
#include "libtx/shared/db/pg_changed.h"

enum {
    RENEW_S = 5,
    RENEW_ATTEMPTS = 4, /* give up after this many failed renewals in a row; a failover causes fewer */
};

struct open_snapshot {
    struct arguments arguments; /* without --json, so that later failures go to standard error */
    cJSON *answer;
    sigset_t signals; /* the blocked signals that snapshot_wait() waits for */
    unsigned failures;
};

static bool snapshot_send(const struct open_snapshot *s, const char *verb)
{
    cJSON *question = cJSON_Duplicate(s->answer, true), *answer = NULL;
    enum exit_status status;

    cJSON_AddStringToObject(question, "verb", verb);
    status = caller_ask(&s->arguments, question, &answer);
    cJSON_Delete(answer);
    return status == EXIT_DONE;
}

/* Returns whether the snapshot has shown all tables of this database until now, and otherwise prints why not.
 * An older agent or leader cannot check that, which is only a warning. */
static bool snapshot_verify(const struct open_snapshot *s, const cJSON *resource)
{
    cJSON *question = caller_question("snapshot_keep"), *answer = NULL;
    const char *name = json_text(resource, "resource");
    struct arguments patient = s->arguments;
    const cJSON *result;
    bool is_whole;

    cJSON_AddStringToObject(question, "target", json_text(s->answer, "target"));
    cJSON_AddTrueToObject(question, "verify");
    cJSON_AddItemToArray(cJSON_AddArrayToObject(question, "resources"), cJSON_Duplicate(resource, true));
    patient.timeout_ms = points_timeout_ms(&patient);
    if (caller_ask(&patient, question, &answer) != EXIT_DONE) {
        complain(
            "%s: cannot check whether a table was rewritten meanwhile, so a dump may lack rows; take a new one",
            name);
        return false;
    }
    result = cJSON_GetArrayItem(cJSON_GetObjectItem(answer, "resources"), 0);
    is_whole = *json_text(result, "changed") == '\0';
    if (!is_whole)
        complain("%s: %s " PG_CHANGED_TEXT ", so a dump may lack rows; take a new one", name,
                 json_text(result, "changed"));
    else if (!cJSON_HasObjectItem(result, "changed"))
        complain("warning: %s: its agent or the leader is too old to check whether a table was rewritten "
                 "meanwhile; upgrade them",
                 name);
    cJSON_Delete(answer);
    return is_whole;
}

/* Waits for a signal, and renews the snapshots on SIGALRM. Returns the signal if txadmin must exit, else 0. */
static int snapshot_wait(struct open_snapshot *s)
{
    int number = sigwaitinfo(&s->signals, NULL);

    if (number == SIGALRM) {
        s->failures = snapshot_send(s, "snapshot_keep") ? 0 : s->failures + 1;
        alarm(RENEW_S);
    }
    return number < 0 || number == SIGALRM || number == SIGCHLD ? 0 : number;
}

/* Runs the command for one database. A failed renewal does not stop it, because a later one may succeed. */
static bool snapshot_run(struct open_snapshot *s, const cJSON *resource)
{
    pid_t pid = command_start(s->arguments.command, resource);
    bool is_stopped = false;
    int status = 0;

    if (pid == 0)
        return false;
    while (waitpid(pid, &status, WNOHANG) == 0) {
        int number = snapshot_wait(s);

        if (number != 0 && kill(pid, number) == 0)
            is_stopped = true;
    }
    if (is_stopped || WIFSIGNALED(status))
        complain("%s: %s was interrupted by a signal", json_text(resource, "resource"),
                 s->arguments.command[0]);
    else if (status != 0)
        complain("%s: %s exited with status %d", json_text(resource, "resource"), s->arguments.command[0],
                 WEXITSTATUS(status));
    return status == 0 && !is_stopped;
}

/* A changed table does not stop the later commands, because the operator may not need that table. */
static enum exit_status snapshot_run_all(struct open_snapshot *s)
{
    enum exit_status status = EXIT_DONE;
    const cJSON *resource;

    cJSON_ArrayForEach(resource, cJSON_GetObjectItem(s->answer, "resources"))
    {
        if (!snapshot_run(s, resource))
            return EXIT_REFUSED;
        if (!snapshot_verify(s, resource))
            status = EXIT_REFUSED;
    }
    return status;
}

static enum exit_status snapshot_verify_all(const struct open_snapshot *s)
{
    enum exit_status status = EXIT_DONE;
    const cJSON *resource;

    cJSON_ArrayForEach(resource, cJSON_GetObjectItem(s->answer, "resources"))
    {
        if (!snapshot_verify(s, resource))
            status = EXIT_REFUSED;
    }
    return status;
}

static void snapshot_print(const cJSON *answer)
{
    static const char *const columns[] = {"resource", "snapshot", "database", "port", "host"};
    const cJSON *resource;
    struct table t;

    table_init(&t, "RESOURCE|SNAPSHOT|DATABASE|PORT|HOST");
    cJSON_ArrayForEach(resource, cJSON_GetObjectItem(answer, "resources"))
    {
        for (size_t i = 0; i < sizeof columns / sizeof *columns; i++)
            table_add(&t, json_text(resource, columns[i]));
    }
    table_print(&t);
    printf(
        "\nUse pg_dump --snapshot=SNAPSHOT, or SET TRANSACTION SNAPSHOT 'SNAPSHOT'.\n"
        "The snapshots stay open until you press Ctrl-C. Keep the dumps only if txadmin then exits with 0.\n");
}

static enum exit_status snapshot_offer(struct open_snapshot *s, bool json)
{
    if (json)
        (void)caller_print_answer(cJSON_Duplicate(s->answer, true));
    else
        snapshot_print(s->answer);
    fflush(stdout);
    while (s->failures < RENEW_ATTEMPTS) {
        if (snapshot_wait(s) != 0)
            return snapshot_verify_all(s);
    }
    complain("the snapshots cannot be kept open; take new ones");
    return EXIT_REFUSED;
}

/* Blocks the signals for snapshot_wait() and starts the renewal timer. Under nohup, SIGHUP stays ignored. */
static void snapshot_take_signals(sigset_t *signals)
{
    static const int numbers[] = {SIGINT, SIGTERM, SIGPIPE, SIGCHLD, SIGALRM};
    struct sigaction hangup;

    sigemptyset(signals);
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++)
        sigaddset(signals, numbers[i]);
    if (sigaction(SIGHUP, NULL, &hangup) == 0 && hangup.sa_handler != SIG_IGN)
        sigaddset(signals, SIGHUP);
    signal(SIGCHLD, SIG_DFL);
    pthread_sigmask(SIG_BLOCK, signals, NULL);
    alarm(RENEW_S);
}

enum exit_status verb_snapshot(const struct arguments *a)
{
    struct open_snapshot s = {.arguments = *a};
    enum exit_status status;

    if (a->command != NULL && (a->command[0] == NULL || a->json)) {
        complain(a->json ? "--json cannot be combined with a command" : "a command must follow --");
        return points_fail(a, EXIT_USAGE);
    }
    status = points_ask(a, "snapshot_open", "snapshot", &s.answer);
    if (status != EXIT_DONE)
        return status;
    s.arguments.json = false;
    snapshot_take_signals(&s.signals);
    status = a->command != NULL ? snapshot_run_all(&s) : snapshot_offer(&s, a->json);
    if (!snapshot_send(&s, "snapshot_close"))
        complain("the agents close the remaining snapshots within %s", age_text(POINT_LEASE_MS));
    cJSON_Delete(s.answer);
    return status;
}
