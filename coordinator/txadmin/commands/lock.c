/* lock: the commands for named locks: locks, unlock and lock. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "coordinator/txadmin/client.h"
#include "coordinator/txadmin/commands/commands.h"
#include "coordinator/txadmin/commands/descendants.h"
#include "coordinator/txadmin/list.h"
#include "coordinator/txadmin/output.h"
#include "coordinator/txadmin/request.h"
#include "coordinator/txadmin/table.h"
#include "libtx/client/locks/lock.h"
#include "libtx/shared/protocol/lock_request.h"
#include "libtx/shared/util/json.h"
#include "libtx/shared/util/thread.h"

enum {
    STATUS_NOT_EXECUTABLE = 126,
    STATUS_NOT_FOUND = 127,
    STATUS_SIGNAL = 128,
    STOP_POLL_MS = 10,
};

/* Prints an error and returns false if the first operand is not a valid lock name. */
static bool lock_operand_valid(const struct arguments *a)
{
    struct tx_error e;

    if (a->n_operands == 0 || lock_name_check(a->operands[0], &e) == TX_OK)
        return true;
    complain("%s", e.msg);
    return false;
}

/* txadmin locks and unlock */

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

static cJSON *named_lock_question(const struct arguments *a, const char *command)
{
    cJSON *question = request_question(command);

    if (a->n_operands > 0)
        cJSON_AddStringToObject(question, "name", a->operands[0]);
    return question;
}

enum exit_status cmd_locks(const struct arguments *a)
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

/* Sends the newest fencing token that the operator has seen, so that a later owner keeps the lock. */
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
    return request_act(a, question, "The lock is broken.");
}

enum exit_status cmd_unlock(const struct arguments *a)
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

/* txadmin lock, which runs a program under a lock. Here txadmin is a client with a session of its own.
 *
 * A second thread makes the calls that block, and reports with a signal. So the main thread only waits for
 * signals: SIGRTMIN from that thread, SIGCHLD, and those that it forwards to the program. */

struct locked_run {
    const struct arguments *a;
    tx_client *client;
    tx_lock *lock;
    struct tx_error error; /* the second thread's result; read it only after joining that thread */
    pthread_t thread;
    sigset_t awaited, inherited;
    pid_t child, target; /* kill() gets `target`: the child, its negated process group, or 0 if gone */
    pid_t root;          /* all descendants of `root` count as part of the program */
};

static int fail_run(const struct arguments *a, const struct tx_error *e)
{
    complain("%s", e->msg);
    if (a->json)
        request_print_failure(e->code);
    if (e->code == TX_ELOCKED && a->lock.conflict_status != LOCK_OPTION_UNSET)
        return (int)a->lock.conflict_status;
    return (int)client_exit_status(e->code);
}

/* Signals */

/* Blocks the signals for next_signal(). A signal that txadmin inherited as ignored, as under nohup, stays
 * ignored. */
static void block_awaited(struct locked_run *r)
{
    static const int passed[] = {SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2, SIGALRM};
    struct sigaction action;

    signal(SIGCHLD, SIG_DFL);
    sigemptyset(&r->awaited);
    sigaddset(&r->awaited, SIGCHLD);
    sigaddset(&r->awaited, SIGRTMIN);
    for (size_t i = 0; i < sizeof passed / sizeof *passed; i++)
        if (sigaction(passed[i], NULL, &action) == 0 && action.sa_handler != SIG_IGN)
            sigaddset(&r->awaited, passed[i]);
    pthread_sigmask(SIG_BLOCK, &r->awaited, &r->inherited);
}

static siginfo_t next_signal(const struct locked_run *r)
{
    siginfo_t info;

    while (sigwaitinfo(&r->awaited, &info) < 0)
        ;
    return info;
}

/* The second thread, which first acquires the lock and later watches it */

static void *acquire_in_thread(void *arg)
{
    struct locked_run *r = arg;
    const struct lock_options *o = &r->a->lock;
    int wait_ms = o->nonblock ? 0 : o->wait_ms == LOCK_OPTION_UNSET ? TX_WAIT_FOREVER : (int)o->wait_ms;

    r->error.code =
        tx_lock_acquire(r->client, r->a->operands[0], o->shared ? TX_LOCK_SHARED : TX_LOCK_EXCLUSIVE, wait_ms,
                        &r->lock, &r->error);
    kill(getpid(), SIGRTMIN);
    return NULL;
}

static void *watch_in_thread(void *arg)
{
    struct locked_run *r = arg;

    r->error.code = tx_lock_watch(r->lock, TX_WAIT_FOREVER, &r->error);
    kill(getpid(), SIGRTMIN);
    return NULL;
}

/* The program */

static bool has_terminal(void)
{
    int fd = open("/dev/tty", O_RDONLY | O_CLOEXEC);

    return fd >= 0 && close(fd) == 0;
}

static _Noreturn void exec_program(const struct locked_run *r, pid_t parent)
{
    char token[24];
    int cause;

    if (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != parent)
        _Exit(STATUS_NOT_EXECUTABLE);
    snprintf(token, sizeof token, "%" PRIu64, tx_lock_token(r->lock));
    pthread_sigmask(SIG_SETMASK, &r->inherited, NULL);
    if (setenv("ASSENT_LOCK_TOKEN", token, 1) == 0)
        execvp(r->a->program[0], r->a->program);
    cause = errno;
    complain("cannot run %s: %s", r->a->program[0], strerror(cause));
    /* Use _Exit(), because with _exit() ThreadSanitizer would report the parent's threads as leaked. */
    _Exit(cause == ENOENT ? STATUS_NOT_FOUND : STATUS_NOT_EXECUTABLE);
}

/* Starts the program in a process group of its own, except on a terminal, where a separate group would lose the
 * keyboard and the shell's job control.
 *
 * txadmin adopts the program's orphans, so all its descendants count as part of the program. But if txadmin has
 * inherited children through exec(), only the program's own descendants count. */
static bool start_program(struct locked_run *r)
{
    bool is_group = !has_terminal(), has_children = waitpid(-1, NULL, WNOHANG) >= 0;
    pid_t parent = getpid();

    (void)prctl(PR_SET_CHILD_SUBREAPER, 1);
    r->child = fork();
    if (r->child >= 0 && is_group)
        (void)setpgid(r->child, 0); /* parent and child both call this, since either may run first */
    if (r->child == 0)
        exec_program(r, parent);
    r->target = is_group ? -r->child : r->child;
    r->root = has_children ? r->child : parent;
    return r->child > 0;
}

/* Reaps all children that have exited. Returns the program's exit status, or -1 if it is not among them. */
static int reap_children(struct locked_run *r)
{
    int status, result = -1;
    pid_t pid;

    while ((pid = waitpid(-1, &status, WNOHANG)) > 0) {
        if (pid == r->child)
            result = WIFEXITED(status) ? WEXITSTATUS(status) : STATUS_SIGNAL + WTERMSIG(status);
        if (pid == r->target)
            r->target = 0;
    }
    return result;
}

/* Forwards signals until the program exits. Returns its exit status, or -1 if the lock is lost first. Signals
 * from the keyboard are not forwarded, because the terminal also sends them to the program. */
static int await_program(struct locked_run *r)
{
    int status;

    for (siginfo_t info = next_signal(r); info.si_signo != SIGRTMIN; info = next_signal(r)) {
        if (info.si_signo == SIGCHLD && (status = reap_children(r)) >= 0)
            return status;
        if (info.si_signo != SIGCHLD && (info.si_code != SI_KERNEL || info.si_signo == SIGHUP))
            (void)descendants_signal(r->root, r->target, info.si_signo);
    }
    return -1;
}

/* Repeats the signal for a quarter of the session timeout, or until none of the program's processes is left.
 * With signal 0 it only waits. */
static void signal_until_gone(struct locked_run *r, int number)
{
    uint64_t until_ms = clock_now_ms() + r->client->session.session_timeout_ms / 4;

    while (descendants_signal(r->root, r->target, number) > 0 && clock_now_ms() < until_ms) {
        (void)poll(NULL, 0, STOP_POLL_MS);
        (void)reap_children(r);
    }
}

/* Sends SIGTERM, and SIGKILL a quarter of the session timeout later. tx_lock_watch() reports silent
 * coordinators after half of that timeout, so the program is dead before the lock expires. */
static void stop_program(struct locked_run *r)
{
    (void)descendants_signal(r->root, r->target, SIGTERM);
    signal_until_gone(r, 0);
    signal_until_gone(r, SIGKILL);
    (void)waitpid(r->child, NULL, 0);
}

static int supervise_program(struct locked_run *r)
{
    int status = await_program(r);
    struct tx_error e;

    if (status < 0) {
        stop_program(r);
    } else if (tx_lock_watch(r->lock, 0, &e) != TX_OK) {
        complain("the command has ended with status %d, but may have run without its %s", status, e.msg);
        status = EXIT_LOCK_LOST;
    }
    session_abandon(&r->client->session); /* releases the lock, which ends the watch */
    pthread_join(r->thread, NULL);
    if (status < 0)
        complain("stopped the command: %s", r->error.msg);
    return status < 0 ? EXIT_LOCK_LOST : status;
}

static int run_under_lock(struct locked_run *r)
{
    if (start_program(r) && thread_start(&r->thread, watch_in_thread, r) == 0)
        return supervise_program(r);
    complain("cannot start the command: out of memory or processes");
    if (r->child > 0)
        stop_program(r);
    return STATUS_NOT_EXECUTABLE;
}

/* Waits for the lock. If a signal interrupts the wait, ends the session to leave the lock's queue. Otherwise
 * the lock would go to a dead process until its session expires. */
static int await_lock(struct locked_run *r)
{
    int number;

    if (thread_start(&r->thread, acquire_in_thread, r) != 0)
        return err_set(&r->error, TX_ENOMEM, "cannot start a thread");
    while ((number = next_signal(r).si_signo) == SIGCHLD)
        ;
    if (number != SIGRTMIN) {
        session_abandon(&r->client->session);
        _Exit(STATUS_SIGNAL + number);
    }
    pthread_join(r->thread, NULL);
    return r->error.code;
}

static int open_lock_client(struct locked_run *r)
{
    const struct tx_client_options options = {.connect_timeout_ms = r->a->timeout_ms,
                                              .commit_timeout_ms = r->a->timeout_ms,
                                              .session_timeout_ms = r->a->lock.lease_ms};

    return client_open_as_application(r->a, options, &r->client, &r->error);
}

enum exit_status cmd_lock(const struct arguments *a)
{
    struct locked_run r = {.a = a};
    int status;

    if (a->program == NULL || a->program[0] == NULL) {
        complain("usage: txadmin [OPTION...] lock NAME -- COMMAND...");
        return EXIT_USAGE;
    }
    if (!lock_operand_valid(a))
        return EXIT_USAGE;
    if (open_lock_client(&r) != TX_OK)
        return (enum exit_status)fail_run(a, &r.error);
    block_awaited(&r);
    status = await_lock(&r) == TX_OK ? run_under_lock(&r) : fail_run(a, &r.error);
    free(r.lock); /* the end of the session releases the lock */
    tx_client_close(r.client);
    return (enum exit_status)status;
}
