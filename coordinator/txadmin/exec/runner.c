/* runner: the loop around txn_step(). */
#include "coordinator/txadmin/exec/runner.h"

#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "coordinator/txadmin/output.h"
#include "libtx/libtx_step.h"
#include "libtx/shared/util/clock.h"
#include "libtx/txn/step.h"

enum { TICK_MS = 100, TERMINAL_PROGRESS_MS = 1000, LOG_PROGRESS_MS = 10000 };

static volatile sig_atomic_t has_signal;

static void note_signal(int number)
{
    (void)number;
    has_signal = 1;
}

static void take_transcript(void *runner, const char *resource, const char *transcript)
{
    struct runner *r = runner;
    size_t i = 0;

    while (strcmp(r->statements[i].resource, resource) != 0)
        i++;
    cJSON_Delete(r->transcripts[i]);
    r->transcripts[i] = cJSON_Parse(transcript);
}

static enum txn_sequel take_result(void *runner, size_t i, const struct tx_error *e)
{
    struct runner *r = runner;
    enum txn_sequel sequel;

    for (size_t k = 0; e != NULL && k < r->plan->n_resources; k++) {
        if (strcmp(r->plan->resources[k].name, r->statements[i].resource) == 0)
            r->plan->resources[k].failure = *e;
    }
    if (r->follow == NULL)
        return TXN_SEQUEL_NONE;
    sequel = r->follow(r->follow_arg, i, e != NULL);
    cJSON_Delete(r->transcripts[i]);
    r->transcripts[i] = NULL;
    return sequel;
}

static void drop_transcripts(struct runner *r)
{
    for (size_t i = 0; i < BRANCH_LIMIT; i++) {
        cJSON_Delete(r->transcripts[i]);
        r->transcripts[i] = NULL;
    }
}

int runner_begin(struct runner *r, struct exec_plan *p, tx_client *client, unsigned timeout_ms,
                 struct tx_error *e)
{
    const struct sigaction action = {.sa_handler = note_signal};
    struct sigaction hangup;

    sigaction(SIGINT, &action, NULL);
    sigaction(SIGTERM, &action, NULL);
    if (sigaction(SIGHUP, NULL, &hangup) == 0 && hangup.sa_handler != SIG_IGN) /* respect nohup */
        sigaction(SIGHUP, &action, NULL);
    *r = (struct runner){
        .plan = p, .began_ms = clock_now_ms(), .timeout_ms = timeout_ms, .activity = "Starting"};
    if (txn_begin(client, &r->txn, e) != TX_OK)
        return e->code;
    r->txn->take_transcript = take_transcript;
    r->txn->take_result = take_result;
    r->txn->receiver = r;
    return TX_OK;
}

int runner_check(const struct runner *r, struct tx_error *e)
{
    if (has_signal)
        return err_set(e, TX_EROLLBACK, "interrupted");
    if (clock_now_ms() - r->began_ms >= r->timeout_ms)
        return err_set(e, TX_EROLLBACK,
                       "the time limit of %s is over; raise --timeout, or look for sessions that hold locks",
                       age_text(r->timeout_ms));
    return TX_OK;
}

static void note_busy(struct runner *r)
{
    const struct remote_exec *exec = &r->txn->steps->exec;
    const char *first = NULL;
    size_t n = 0;

    for (size_t i = 0; i < exec->n; i++) {
        if (remote_exec_is_pending(exec, i) && n++ == 0)
            first = exec->statements[i].resource;
    }
    if (n == 1)
        snprintf(r->busy, sizeof r->busy, "%s", first);
    else if (n > 1)
        snprintf(r->busy, sizeof r->busy, "%s and %zu more", first, n - 1);
}

/* Returns true if it has left a line on a terminal, which must be erased. */
static bool show_progress(struct runner *r, const char *after_signal)
{
    uint64_t age_ms = clock_now_ms() - r->began_ms;
    bool is_terminal = isatty(STDERR_FILENO);
    unsigned pause_ms = is_terminal ? TERMINAL_PROGRESS_MS : LOG_PROGRESS_MS;

    if (age_ms / pause_ms == r->shown_ms / pause_ms)
        return false;
    r->shown_ms = age_ms;
    fprintf(stderr, "%s%s%s%s (%s)%s%s", is_terminal ? "\r" : "", r->activity, *r->busy != '\0' ? " on " : "",
            r->busy, age_text(age_ms / 1000 * 1000), has_signal ? after_signal : "",
            is_terminal ? "\033[K" : "\n");
    return is_terminal;
}

void runner_erase_progress(struct runner *r)
{
    if (r->has_progress_line)
        fputs("\r\033[K", stderr);
    r->has_progress_line = false;
}

/* Runs the operation to its end. libtx ignores the interrupt during a commit or rollback. */
static int await_operation(struct runner *r, bool is_work, const char *after_signal, struct tx_error *e)
{
    struct pollfd ready = {.fd = txn_fd(r->txn), .events = POLLIN};
    struct tx_request request;

    *r->busy = '\0';
    while (txn_step(r->txn, &request) != TX_DONE) {
        if (is_work)
            note_busy(r);
        if (runner_check(r, NULL) != TX_OK)
            txn_interrupt(r->txn);
        r->has_progress_line |= show_progress(r, after_signal);
        (void)poll(&ready, 1, MIN(request.wait_ms, TICK_MS));
    }
    *e = request.result;
    return e->code;
}

int runner_exec(struct runner *r, const struct txn_typed_statement *statements, size_t n, struct tx_error *e)
{
    drop_transcripts(r);
    r->statements = statements;
    if (n == 0)
        return TX_OK;
    if (runner_check(r, e) != TX_OK || txn_start_exec(r->txn, statements, n, 0, e) != TX_OK)
        return e->code;
    if (await_operation(r, true, "; cancelling", e) == TX_EROLLBACK && runner_check(r, e) != TX_OK &&
        *r->busy != '\0')
        err_wrap(e, e->code, "%s", r->busy);
    return e->code;
}

int runner_exec_series(struct runner *r, const struct txn_typed_statement *statements, size_t n,
                       runner_follow_cb *follow, void *arg, struct tx_error *e)
{
    int rc;

    r->follow = follow;
    r->follow_arg = arg;
    rc = runner_exec(r, statements, n, e);
    r->follow = NULL;
    r->txn->sends_batches = false;
    return rc;
}

int runner_end(struct runner *r, bool commits, struct tx_error *e)
{
    int rc = commits ? txn_start_commit(r->txn, TXN_COMPLETED, e) : txn_start_rollback(r->txn, e);

    snprintf(r->activity, sizeof r->activity, "%s", commits ? "Committing" : "Rolling back");
    return rc != TX_OK ? rc : await_operation(r, false, commits ? "; too late to cancel" : "", e);
}

void runner_release(struct runner *r)
{
    drop_transcripts(r);
    txn_free(r->txn);
}
