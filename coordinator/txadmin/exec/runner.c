/* runner: the loop around txn_step(). */
#include "coordinator/txadmin/exec/runner.h"

#include <poll.h>
#include <signal.h>
#include <sys/param.h>
#include <unistd.h>

#include "coordinator/txadmin/output.h"
#include "libtx/libtx_step.h"
#include "libtx/shared/util/clock.h"
#include "libtx/txn/step.h"

enum { TICK_MS = 100 };

static volatile sig_atomic_t has_signal;

static void note_signal(int number)
{
    (void)number;
    has_signal = 1;
}

int runner_begin(struct runner *r, tx_client *client, unsigned timeout_ms, struct tx_error *e)
{
    const struct sigaction action = {.sa_handler = note_signal};
    struct sigaction hangup;

    sigaction(SIGINT, &action, NULL);
    sigaction(SIGTERM, &action, NULL);
    if (sigaction(SIGHUP, NULL, &hangup) == 0 && hangup.sa_handler != SIG_IGN) /* respect nohup */
        sigaction(SIGHUP, &action, NULL);
    *r = (struct runner){.began_ms = clock_now_ms(), .timeout_ms = timeout_ms, .activity = "Starting"};
    return txn_begin(client, &r->txn, e);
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

/* Runs the operation to its end. libtx ignores the interrupt during a commit or rollback. */
static int await_operation(struct runner *r, bool is_work, const char *after_signal, struct tx_error *e)
{
    struct pollfd ready = {.fd = txn_fd(r->txn), .events = POLLIN};
    struct tx_request request;
    uint64_t shown_s = 0;

    *r->busy = '\0';
    while (txn_step(r->txn, &request) != TX_DONE) {
        uint64_t age_s = (clock_now_ms() - r->began_ms) / 1000;

        if (is_work)
            note_busy(r);
        if (runner_check(r, NULL) != TX_OK)
            txn_interrupt(r->txn);
        if (age_s > shown_s && isatty(STDERR_FILENO)) {
            fprintf(stderr, "\r%s%s%s (%s)%s\033[K", r->activity, *r->busy != '\0' ? " on " : "", r->busy,
                    age_text(age_s * 1000), has_signal ? after_signal : "");
            shown_s = age_s;
        }
        (void)poll(&ready, 1, MIN(request.wait_ms, TICK_MS));
    }
    if (shown_s > 0)
        fputs("\r\033[K", stderr);
    *e = request.result;
    return e->code;
}

int runner_exec(struct runner *r, const struct txn_typed_statement *statements, size_t n, struct tx_error *e)
{
    if (runner_check(r, e) != TX_OK || txn_start_exec(r->txn, statements, n, 0, e) != TX_OK)
        return e->code;
    if (await_operation(r, true, "; cancelling", e) == TX_EROLLBACK && runner_check(r, e) != TX_OK &&
        *r->busy != '\0')
        err_wrap(e, e->code, "%s", r->busy);
    return e->code;
}

int runner_exec_on(struct runner *r, const struct plan_targets *on, const char *text, const char *value,
                   struct tx_error *e)
{
    const struct txn_value parameter = {.type = TXN_TEXT, .data = value};
    struct txn_typed_statement statements[BRANCH_LIMIT];

    for (size_t i = 0; i < on->n; i++)
        statements[i] = (struct txn_typed_statement){on->items[i]->name, text, value != NULL, &parameter, NULL};
    return on->n > 0 ? runner_exec(r, statements, on->n, e) : TX_OK;
}

int runner_end(struct runner *r, bool commits, struct tx_error *e)
{
    int rc = commits ? txn_start_commit(r->txn, TXN_COMPLETED, e) : txn_start_rollback(r->txn, e);

    snprintf(r->activity, sizeof r->activity, "%s", commits ? "Committing" : "Rolling back");
    return rc != TX_OK ? rc : await_operation(r, false, commits ? "; too late to cancel" : "", e);
}
