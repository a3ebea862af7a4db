/* scenarios: the faults and mistakes that every driver must handle alike. Most of them run once with two
 * branches, and once with a single branch, which commits in one phase. */
#include "tests/e2e/drivers/scenarios.h"

#include <stdio.h>
#include <string.h>

#include "libtx/shared/db/mariadb.h"

enum {
    SESSION_MS = 30000,
    SHORT_SESSION_MS = 2000, /* recovery begins only when a killed program's session has expired */
    WRONG_ANSWER_MS = 500,   /* time for an answer to show that must not come */
    TAKE_OVER_MS = 800,      /* agents take a decided branch over a little later than this */
    NAME_SIZE = 2 * MARK_SIZE,
};

#define OK RESULT(TX_OK)
#define ROLLED_BACK RESULT(TX_EROLLBACK)
#define HEURISTIC RESULT(TX_EHEURISTIC)
#define HAZARD RESULT(TX_EHAZARD)
#define FAILED RESULT(TX_ESTATEMENT)

static struct program *start(struct scene *s)
{
    program_open(&s->programs[0], SESSION_MS);
    return &s->programs[0];
}

/* Executes a statement in the first bank. */
static void execute(struct program *p, const char *sql, unsigned results)
{
    program_send(p, "sql %s %s", p->banks[0]->resource, sql);
    program_expect(p, results);
}

/* Writes another mark to the first bank, and returns it in `name`. */
static void write_extra_mark(struct program *p, char name[NAME_SIZE])
{
    snprintf(name, NAME_SIZE, "%s_extra", p->mark);
    program_send_mark(p, p->banks[0], name);
    program_expect(p, OK);
}

/* Fails with a duplicate key. */
static void fail_statement(struct program *p)
{
    program_send_mark(p, p->banks[0], p->mark);
    program_expect(p, FAILED);
}

static bool is_pooled(const struct program *p)
{
    return p->banks[0] == &harness_banks[BANK_POOLED];
}

/* Sends `commit` or `rollback`, and waits for the answer. Behind the pooler, each request that is outside of a
 * transaction gets another session. */
static void send_end(struct program *p, const char *command)
{
    struct bank *b = p->banks[0];

    tcp_proxy_hold_at(b->proxy, is_pooled(p) ? 1 : 0);
    program_send(p, "%s", command);
    while (program_await_hold(p, b)) {
        harness_swap_pooled_session();
        tcp_proxy_hold_at(b->proxy, 2);
    }
}

static void end(struct program *p, const char *command, unsigned results)
{
    send_end(p, command);
    program_assert_outcome(p, results);
}

/* Shows that the client and both connections are fit for the next transaction. */
static void assert_commits(struct program *p)
{
    program_write(p, 2);
    end(p, "commit", OK);
}

/* Without a fault */

static void commit(struct scene *s)
{
    struct program *p = start(s);

    for (int round = 0; round < 2; round++) { /* the second one uses what libtx remembers of a connection */
        for (int n = 2; n > 0; n--) {
            program_write(p, n);
            end(p, "commit", OK);
            program_do(p, "plan logged");
            program_write(p, n);
            end(p, "commit logged", OK);
        }
    }
}

static void transfer(void *program)
{
    struct program *p = program;

    program_send_begin(p, 2);
    program_expect(p, OK);
    for (int i = 0; i < 2; i++)
        program_do(p, "sql %s UPDATE accounts SET balance = balance %c 1 WHERE id = 2", p->banks[i]->resource,
                   i == 0 ? '-' : '+');
    program_do(p, "commit");
}

static void requests(struct scene *s)
{
    struct program *p = start(s);

    requests_assert(s->adapter, (struct request_meter *[]){&p->banks[0]->meter, &p->banks[1]->meter}, transfer,
                    p);
}

static void write_and_read(struct program *p)
{
    program_write(p, 1);
    program_do(p, "enlist %s", p->banks[1]->resource);
    program_do(p, "sql %s SELECT count(*) FROM marks", p->banks[1]->resource);
}

static void commit_with_reader(struct scene *s)
{
    struct program *p = start(s);

    write_and_read(p);
    end(p, "commit", OK);
    assert_commits(p);
}

static void rollback(struct scene *s)
{
    struct program *p = start(s);

    for (int n = 2; n > 0; n--) {
        program_write(p, n);
        end(p, "rollback", OK);
    }
    assert_commits(p);
}

/* The application's own statements */

static void ignored_failure(struct scene *s)
{
    struct program *p = start(s);

    for (int n = 2; n > 0; n--) {
        program_write(p, n);
        fail_statement(p);
        end(p, "commit", ROLLED_BACK);
        program_write(p, n);
        fail_statement(p);
        end(p, "rollback", OK);
    }
    assert_commits(p);
}

/* MariaDB undoes only the statement that has failed. */
static void handled_failure(struct scene *s)
{
    struct program *p = start(s);

    for (int n = 2; n > 0; n--) {
        program_write(p, n);
        fail_statement(p);
        end(p, "commit", OK);
    }
}

/* The server itself refuses the PREPARE or the COMMIT. */
static void deferred_failure(struct scene *s)
{
    struct program *p = start(s);

    for (int n = 2; n > 0; n--) {
        program_write(p, n);
        execute(p, "INSERT INTO checked VALUES (1), (1)", OK);
        end(p, "commit", ROLLED_BACK);
    }
    assert_commits(p);
}

static void roll_back_to_savepoint(struct program *p, bool fails)
{
    char undone[NAME_SIZE];

    for (int n = 2; n > 0; n--) {
        program_write(p, n);
        execute(p, "SAVEPOINT s", OK);
        write_extra_mark(p, undone);
        if (fails)
            fail_statement(p);
        execute(p, "ROLLBACK TO SAVEPOINT s", OK);
        end(p, "commit", OK);
        assert_false(bank_keeps(p->banks[0], undone));
    }
}

static void savepoint(struct scene *s)
{
    roll_back_to_savepoint(start(s), false);
}

static void savepoint_after_failure(struct scene *s)
{
    roll_back_to_savepoint(start(s), true);
}

/* The application ends its branch. A binding refuses that if it can. Otherwise libtx reports what it knows. */

/* Returns whether the statement has succeeded. */
static bool attempt(struct program *p, const char *sql)
{
    execute(p, sql, OK | FAILED);
    return p->code == TX_OK;
}

/* MariaDB refuses COMMIT and ROLLBACK inside a branch, so only XA can end one. */
static bool attempt_xa_end(const struct scene *s, struct program *p, bool commits)
{
    char xid[XA_XID_SQL_SIZE], sql[XA_XID_SQL_SIZE + 32];
    struct txid id = {0};

    program_do(p, "id");
    assert_true(txid_parse(p->text, &id) || (s->traits & TRAIT_TESTING) != 0);
    xa_xid_format(&id, 1, xid);
    snprintf(sql, sizeof sql, "XA END %s", xid);
    if (!attempt(p, sql))
        return false;
    snprintf(sql, sizeof sql, commits ? "XA COMMIT %s ONE PHASE" : "XA ROLLBACK %s", xid);
    execute(p, sql, OK);
    return true;
}

static unsigned results_of_rollback(const char *command)
{
    return strcmp(command, "rollback") == 0 ? OK : ROLLED_BACK;
}

/* The results that `command` may have after the application has ended the first branch. */
static unsigned results_after_end(const struct scene *s, bool commits, const char *command)
{
    if ((s->traits & TRAIT_MARIADB) != 0 && (!commits || world_is_mysql()))
        return HAZARD; /* the session's counters do not show what it has committed */
    if (s->programs[0].skips_counters)
        return s->programs[0].is_warm ? HAZARD : HEURISTIC | HAZARD;
    if ((s->traits & TRAIT_HANDLES) != 0)
        return commits ? HEURISTIC : results_of_rollback(command);
    if (!commits)
        return HAZARD; /* the steps cannot see whether a write has followed */
    /* Behind the pooler, the evidence stays in a session that the connection no longer has. */
    return is_pooled(&s->programs[0]) ? HEURISTIC | HAZARD : HEURISTIC;
}

static void end_branch_early(struct scene *s, bool commits)
{
    struct program *p = start(s);

    for (int i = 0; i < 4; i++) {
        const char *command = i < 2 ? "commit" : "rollback";
        bool has_ended;

        program_write(p, 2 - i % 2);
        if ((s->traits & TRAIT_MARIADB) != 0)
            has_ended = attempt_xa_end(s, p, commits);
        else
            has_ended = attempt(p, commits ? "COMMIT" : "ROLLBACK");
        end(p, command, has_ended ? results_after_end(s, commits, command) : results_of_rollback(command));
        program_assert_marks(p, has_ended && commits, false);
    }
    assert_commits(p);
}

static void application_commits(struct scene *s)
{
    end_branch_early(s, true);
}

static void application_rolls_back(struct scene *s)
{
    end_branch_early(s, false);
}

/* The connection is in a transaction again, but not in the branch. libtx must not commit that one. It leaves it
 * open on a handle, and rolls it back in steps. */
static void application_begins_again(struct scene *s)
{
    struct program *p = start(s);
    char foreign[NAME_SIZE];

    for (int i = 0; i < 4; i++) {
        bool commits = i < 2;

        program_write(p, 2 - i % 2);
        if (!attempt(p, commits ? "COMMIT AND CHAIN" : "ROLLBACK")) {
            execute(p, "BEGIN", FAILED);
            end(p, "commit", ROLLED_BACK);
            continue;
        }
        if (!commits)
            execute(p, "BEGIN", OK);
        write_extra_mark(p, foreign);
        end(p, "commit", results_after_end(s, commits, "commit"));
        program_assert_marks(p, commits, false);
        if ((s->traits & TRAIT_HANDLES) != 0)
            execute(p, "ROLLBACK", OK);
        assert_false(bank_keeps(p->banks[0], foreign));
    }
    assert_commits(p);
}

/* The application ignores all errors. If its later write commits, it must not hear of a rollback. */
static void writes_after_own_rollback(struct scene *s)
{
    struct program *p = start(s);
    char later[NAME_SIZE];

    for (int i = 0; i < 8; i++) {
        const char *command = i % 4 < 2 ? "commit" : "rollback";
        bool has_ended;

        program_write(p, 2 - i % 2);
        if (i >= 4)
            execute(p, "SAVEPOINT s", OK); /* the command tag of ROLLBACK is now ambiguous */
        has_ended = attempt(p, i < 4 ? "ROLLBACK" : "/* declined */ ROLLBACK");
        snprintf(later, sizeof later, "%s_later", p->mark);
        program_send_mark(p, p->banks[0], later);
        program_expect(p, (s->traits & (TRAIT_HANDLES | TRAIT_BLIND | TRAIT_NOTES)) != 0 ? OK : FAILED);
        end(p, command, has_ended ? HAZARD : results_of_rollback(command));
        program_assert_marks(p, false, false);
        assert_true(has_ended || !bank_keeps(p->banks[0], later));
    }
    assert_commits(p);
}

/* The branch that the application wants undone has only read, and the other one has written. */
static void reader_rolls_back(struct scene *s)
{
    struct program *p = start(s);

    for (int round = 0; round < 2; round++) {
        program_write(p, 1);
        program_do(p, "enlist %s", p->banks[1]->resource);
        program_send(p, "sql %s ROLLBACK", p->banks[1]->resource);
        program_expect(p, OK | FAILED);
        end(p, "commit", p->code == TX_OK ? results_after_end(s, false, "commit") : ROLLED_BACK);
        program_assert_marks(p, false, false);
    }
}

static void lost_after_own_commit(struct scene *s)
{
    struct program *p = start(s);
    bool has_ended;

    program_write(p, 2);
    has_ended = attempt(p, "COMMIT");
    tcp_proxy_cut(p->banks[0]->proxy);
    execute(p, "SELECT 1", FAILED);
    end(p, "commit", has_ended ? HEURISTIC | HAZARD : ROLLED_BACK);
}

/* The savepoint makes the command tag ambiguous, and the server can no longer be asked. */
static void lost_after_own_rollback(struct scene *s)
{
    struct program *p = start(s);
    char later[NAME_SIZE];

    for (int round = 0; round < 2; round++) { /* in the second one, the commit discovers the loss */
        bool has_ended;

        program_write(p, 2);
        execute(p, "SAVEPOINT s", OK);
        has_ended = attempt(p, "ROLLBACK");
        if (has_ended)
            write_extra_mark(p, later);
        tcp_proxy_cut(p->banks[0]->proxy);
        if (round == 0)
            execute(p, "SELECT 1", FAILED);
        end(p, "commit", has_ended ? HAZARD : ROLLED_BACK);
        program_connect(p, p->banks[0]);
    }
}

/* The later write commits by itself, but its answer never arrives. */
static void unanswered_after_own_rollback(struct scene *s)
{
    struct program *p = start(s);
    struct bank *b = p->banks[0];

    for (int round = 0; round < 2; round++) {
        program_write(p, 2);
        if (round == 0)
            execute(p, "SAVEPOINT s", OK);
        if (!attempt(p, "ROLLBACK")) {
            end(p, "commit", ROLLED_BACK);
            continue;
        }
        tcp_proxy_hold_at(b->proxy, 2);
        program_send(p, "sql %s INSERT INTO marks VALUES ('%s_later')", b->resource, p->mark);
        if (program_await_hold(p, b))
            tcp_proxy_cut(b->proxy);
        program_expect(p, FAILED);
        end(p, "commit", HAZARD);
        program_connect(p, b);
    }
}

static void lost_after_savepoint(struct scene *s)
{
    struct program *p = start(s);
    char later[NAME_SIZE];

    program_write(p, 2);
    execute(p, "SAVEPOINT s", OK);
    execute(p, "ROLLBACK TO SAVEPOINT s", OK);
    write_extra_mark(p, later);
    tcp_proxy_cut(p->banks[0]->proxy);
    execute(p, "SELECT 1", FAILED);
    end(p, "commit", ROLLED_BACK);
}

/* After two commits, libtx votes with a prepared statement. The commit must succeed even if the application
 * has deallocated that statement, or has reset the marker. */
static void session_is_cleaned(struct scene *s)
{
    static const char *const cleaners[] = {"DEALLOCATE ALL", "DO 'BEGIN EXECUTE ''DEALLOCATE ALL''; END'",
                                           "RESET ALL"};
    struct program *p = start(s);

    for (size_t i = 0; i < sizeof cleaners / sizeof *cleaners; i++) {
        assert_commits(p);
        assert_commits(p);
        program_write(p, 2);
        execute(p, cleaners[i], OK);
        end(p, "commit", OK);
        assert_commits(p);
        program_connect(p, p->banks[0]);
    }
}

static void refused_commit_and_rollback(struct scene *s)
{
    struct program *p = start(s);

    for (int n = 2; n > 0; n--) {
        program_write(p, n);
        execute(p, "COMMIT", FAILED);
        end(p, "rollback", OK);
        program_write(p, n);
        execute(p, "ROLLBACK", FAILED);
        end(p, "commit", ROLLED_BACK);
    }
    assert_commits(p);
}

/* The procedure's handler hides that the server has refused its ROLLBACK. */
static void hidden_rollback(struct scene *s)
{
    struct program *p = start(s);

    bank_ask(p->banks[0],
             "CREATE PROCEDURE IF NOT EXISTS settle(declines boolean) BEGIN"
             " DECLARE CONTINUE HANDLER FOR SQLEXCEPTION DO 0; IF declines THEN ROLLBACK; END IF; END");
    for (int n = 2; n > 0; n--) {
        program_write(p, n);
        execute(p, "CALL settle(true)", OK);
        execute(p, "CALL settle(false)", OK);
        end(p, "commit", ROLLED_BACK);
        program_write(p, n);
        execute(p, "CALL settle(false)", OK);
        end(p, "commit", OK);
    }
    for (int declines = 1; declines >= 0; declines--) { /* as the first statement */
        program_send_begin(p, 2);
        program_expect(p, OK);
        execute(p, declines ? "CALL settle(true)" : "CALL settle(false)", OK);
        for (int i = 0; i < 2; i++) {
            program_send_mark(p, p->banks[i], p->mark);
            program_expect(p, OK);
        }
        end(p, "commit", declines ? ROLLED_BACK : OK);
    }
}

/* Executes `sql` before the first request of a commit, then before the second one, and so on. */
static void stray_at_each_request(struct program *p, int n_branches, const char *sql, unsigned results)
{
    for (int request = 1;; request++) {
        program_write(p, n_branches);
        print_message("# %s: \"%s\" before request %d\n", p->mark, sql, request);
        program_do(p, "stray %s %d %s", p->banks[0]->resource, request, sql);
        end(p, "commit", results);
        program_do(p, "strayed");
        if (strcmp(p->text, "yes") != 0) {
            assert_true(request > 1);
            return;
        }
        program_connect(p, p->banks[0]); /* the statement may have begun a transaction */
    }
}

static void stray_statement(struct scene *s)
{
    static const struct {
        const char *sql;
        unsigned postgresql, mariadb; /* the allowed results */
    } strays[] = {
        {"SELECT 1", OK, OK},
        {"INSERT INTO accounts VALUES (1, 0)", OK | ROLLED_BACK, OK | ROLLED_BACK}, /* a duplicate key */
        {"ROLLBACK", OK | ROLLED_BACK | HAZARD, OK | ROLLED_BACK},
        {"COMMIT", OK | ROLLED_BACK | HEURISTIC, OK | ROLLED_BACK},
        {"BEGIN", OK, OK},
    };
    struct program *p = start(s);

    for (size_t i = 0; i < sizeof strays / sizeof *strays; i++) {
        for (int n = 2; n > 0; n--)
            stray_at_each_request(p, n, strays[i].sql,
                                  (s->traits & TRAIT_MARIADB) != 0 ? strays[i].mariadb : strays[i].postgresql);
    }
}

/* The order of commits. A row lock in the second bank protects a write to the first. */

static bool is_row_locked(struct bank *b)
{
    return bank_ask(b, "SELECT id FROM accounts WHERE id = 2 FOR UPDATE SKIP LOCKED") == 0;
}

/* Holds the first bank's connection before each request of the commit. Agents may use another order, so the
 * check ends if the machine is so slow that they take over. */
static void assert_lock_outlasts_write(struct program *p)
{
    struct bank *b = p->banks[0];
    uint64_t released_ms = world_now_ms();

    tcp_proxy_hold_at(b->proxy, 1);
    program_send(p, "commit");
    while (program_await_hold(p, b)) {
        world_sleep_ms(WRONG_ANSWER_MS / 10);
        if (!is_row_locked(p->banks[1]) && !bank_shows(b, p->mark) &&
            world_now_ms() - released_ms < TAKE_OVER_MS)
            fail_msg("%s: the lock has ended before the write is committed", p->mark);
        released_ms = world_now_ms();
        tcp_proxy_hold_at(b->proxy, 2);
    }
    program_assert_outcome(p, OK);
    assert_false(is_row_locked(p->banks[1]));
}

static void reader_keeps_its_lock(struct scene *s)
{
    struct program *p = start(s);

    for (int round = 0; round < 2; round++) { /* the second one follows a transaction that wrote to both */
        program_write(p, 1);
        program_do(p, "enlist %s", p->banks[1]->resource);
        program_do(p, "sql %s SELECT id FROM accounts WHERE id = 2 FOR UPDATE", p->banks[1]->resource);
        assert_lock_outlasts_write(p);
        assert_commits(p);
    }
}

/* The only writer needs no decision, whatever the previous transaction has done. */
static void only_writer_is_not_prepared(struct scene *s)
{
    struct program *p = start(s);
    struct bank *b = p->banks[0];

    assert_commits(p);
    write_and_read(p);
    tcp_proxy_hold_at(b->proxy, 1);
    program_send(p, "commit");
    while (program_await_hold(p, b)) {
        assert_false(bank_has_prepared(b));
        tcp_proxy_hold_at(b->proxy, 2);
    }
    program_assert_outcome(p, OK);
}

static void marked_writer_commits_last(struct scene *s)
{
    struct program *p = start(s);

    program_write(p, 2);
    program_do(p, "sql %s UPDATE accounts SET balance = balance + 1 WHERE id = 2", p->banks[1]->resource);
    program_do(p, "last %s", p->banks[1]->resource);
    assert_lock_outlasts_write(p);
}

/* Lost connections */

/* Returns false if the command ends before the flight that the proxy is to hold. */
static bool cut_at_hold(struct program *p, struct bank *b, unsigned flight)
{
    if (!program_await_hold(p, b))
        return false;
    print_message("# %s: \"%s\" loses %s at flight %u\n", p->mark, p->command, b->resource, flight);
    tcp_proxy_cut(b->proxy);
    return true;
}

/* Loses the first request of `command`, then its answer, then the second request, and so on. Each of `results`
 * must occur. */
static void lose_each_flight(struct program *p, int n_branches, struct bank *b, const char *command,
                             unsigned results)
{
    unsigned seen = 0;

    for (unsigned flight = 1;; flight++) {
        program_write(p, n_branches);
        tcp_proxy_hold_at(b->proxy, flight);
        program_send(p, "%s", command);
        if (!cut_at_hold(p, b, flight))
            break;
        program_assert_outcome(p, results);
        seen |= RESULT(p->code);
        program_connect(p, b);
    }
    program_assert_outcome(p, OK);
    if (is_pooled(p) && n_branches > 1) /* an agent commits, so no request need follow the decision */
        seen |= OK;
    assert_int_equal(seen, results);
}

/* The other branch has begun by then, or is beginning. */
static void lost_while_beginning(struct scene *s)
{
    struct program *p = start(s);
    struct bank *b = p->banks[1];

    for (unsigned flight = 1;; flight++) {
        if (p->is_warm)
            assert_commits(p);
        tcp_proxy_hold_at(b->proxy, flight);
        program_send_begin(p, 2);
        if (!cut_at_hold(p, b, flight))
            break;
        program_expect(p, (s->traits & TRAIT_STEPS) != 0 ? RESULT(TX_EIO) : ~OK);
        end(p, "rollback", OK);
        program_connect(p, b);
    }
    program_expect(p, OK);
    end(p, "rollback", OK);
    assert_commits(p);
}

static void lost_while_working(struct scene *s)
{
    struct program *p = start(s);

    for (int i = 0; i < 4; i++) {
        program_write(p, 2 - i % 2);
        tcp_proxy_cut(p->banks[0]->proxy);
        execute(p, "SELECT 1", FAILED);
        end(p, i < 2 ? "commit" : "rollback", i < 2 ? ROLLED_BACK : OK);
        program_connect(p, p->banks[0]);
    }
    assert_commits(p);
}

static void lost_while_committing(struct scene *s)
{
    struct program *p = start(s);

    for (int i = 0; i < 2; i++)
        lose_each_flight(p, 2, p->banks[i], "commit", OK | ROLLED_BACK);
}

static void lost_while_rolling_back(struct scene *s)
{
    struct program *p = start(s);

    lose_each_flight(p, 2, p->banks[0], "rollback", OK);
}

/* Only the database knows the outcome, and the program must still learn it. */
static void lost_one_phase_commit(struct scene *s)
{
    struct program *p = start(s);

    lose_each_flight(p, 1, p->banks[0], "commit", OK | ROLLED_BACK);
}

/* Faults before and after the decision */

enum point {
    PREPARED, /* the first bank's vote is on its way to the program */
    DECIDED,  /* the coordinators have logged COMMIT, and the first bank is still prepared */
};

static bool is_decided(const char *id)
{
    tx_client *client = kit_client(&harness_kit);
    enum tx_outcome outcome;
    int rc = tx_client_outcome(client, id, &outcome, NULL);

    tx_client_close(client);
    assert_int_equal(rc, TX_OK);
    return outcome == TX_OUTCOME_COMMITTED;
}

/* Starts a commit of two branches, and lets it advance flight by flight. Returns while the first bank's proxy
 * holds it at this point, or with false if the commit has ended without a flight there. */
static bool commit_until(struct program *p, enum point point)
{
    struct bank *b = p->banks[0];
    char id[WORLD_LINE_SIZE];

    program_write(p, 2);
    program_do(p, "id");
    memcpy(id, p->text, sizeof id);
    tcp_proxy_hold_at(b->proxy, 1);
    program_send(p, "commit");
    while (program_await_hold(p, b)) {
        if (bank_has_prepared(b) && (point == PREPARED || is_decided(id)))
            return true;
        tcp_proxy_hold_at(b->proxy, 1);
    }
    return false;
}

static void kill_at(struct scene *s, enum point point)
{
    struct program *p = &s->programs[0];

    /* Kill a new process, because the old one's exit status still has to vouch for the earlier scenarios. */
    if (world_process_running(p->process))
        program_quit(p->process);
    program_open(p, SHORT_SESSION_MS);
    assert_true(commit_until(p, point));
    world_process_kill(p->process);
    p->is_open = false;
    tcp_proxy_cut(p->banks[0]->proxy);
    program_assert_marks(p, point == DECIDED, point == DECIDED);
}

static void killed_before_decision(struct scene *s)
{
    kill_at(s, PREPARED);
}

static void killed_after_decision(struct scene *s)
{
    kill_at(s, DECIDED);
}

/* The program asks a dead leader for the decision, and must find the new one. */
static void leader_change(struct scene *s)
{
    struct program *p = start(s);
    unsigned leader = kit_await_group(&harness_kit);

    assert_true(commit_until(p, PREPARED));
    world_process_kill(harness_kit.node[leader]);
    tcp_proxy_hold_at(p->banks[0]->proxy, 0);
    program_assert_outcome(p, OK);
    assert_commits(p);
}

/* The synchronous standby. After a cancel the server answers with success and a warning, although a failover
 * could still lose the work. */

static bool cancel_wait_for_standby(void *bank)
{
    return bank_ask(bank, "SELECT count(pg_cancel_backend(pid)) FROM pg_stat_activity"
                          " WHERE usename = 'app' AND wait_event = 'SyncRep'") > 0;
}

/* Cancels the program's first wait. Asserts that it does not hear of success while the standby is held. */
static void cancel_wait(struct program *p)
{
    assert_true(world_wait(HARNESS_WAIT_MS, cancel_wait_for_standby, p->banks[0]));
    world_sleep_ms(WRONG_ANSWER_MS);
    if (program_poll(p))
        program_expect(p, ~OK);
}

/* The vote counts as no, or only when the standby has it. */
static void standby_wait_cancelled_in_prepare(struct scene *s)
{
    struct program *p = start(s);

    program_write(p, 2);
    harness_hold_standby(true);
    program_send(p, "commit");
    cancel_wait(p);
    assert_false(bank_shows(p->banks[0], p->mark));
    assert_false(bank_shows(p->banks[1], p->mark));
    harness_hold_standby(false);
    program_assert_outcome(p, OK | ROLLED_BACK);
    assert_commits(p);
}

/* If the driver hides warnings, libtx leaves COMMIT PREPARED to the agent, and the program has no such wait. */
static void standby_wait_cancelled_after_decision(struct scene *s)
{
    struct program *p = start(s);

    if (commit_until(p, DECIDED)) {
        harness_hold_standby(true);
        tcp_proxy_hold_at(p->banks[0]->proxy, 0);
        cancel_wait(p);
        harness_hold_standby(false);
    }
    program_assert_outcome(p, OK);
    assert_commits(p);
}

static void standby_wait_cancelled_in_one_phase(struct scene *s)
{
    struct program *p = start(s);

    program_write(p, 1);
    harness_hold_standby(true);
    program_send(p, "commit");
    cancel_wait(p);
    harness_hold_standby(false);
    program_assert_outcome(p, OK);
    assert_commits(p);
}

/* Deadlocks */

static void send_lock(struct program *p, int bank)
{
    program_send(p, "sql %s UPDATE accounts SET balance = balance + 1 WHERE id = 1", p->banks[bank]->resource);
}

static bool one_has_answered(void *programs)
{
    struct program *p = programs;

    return program_poll(&p[0]) || program_poll(&p[1]);
}

/* Each program locks a row in one bank, and then wants the other's row. Neither server sees a cycle. */
static void deadlock(struct scene *s)
{
    struct program *p = s->programs, *victim, *winner;

    for (int i = 0; i < 2; i++) {
        program_open(&p[i], SESSION_MS);
        program_write(&p[i], 2);
        send_lock(&p[i], i);
        program_expect(&p[i], OK);
    }
    for (int i = 0; i < 2; i++)
        send_lock(&p[i], 1 - i);
    assert_true(world_wait(HARNESS_WAIT_MS, one_has_answered, p));
    victim = p[0].has_answered ? &p[0] : &p[1];
    winner = p[0].has_answered ? &p[1] : &p[0];
    program_expect(victim, RESULT(TX_EDEADLOCK));
    end(victim, "commit", RESULT(TX_EDEADLOCK));
    program_expect(winner, OK);
    end(winner, "commit", OK);
    assert_commits(victim);
}

/* The list */

static const struct exclusion counts_failures = {TRAIT_RETURNS_ERRORS,
                                                 "a failed statement always makes it vote no"};
static const struct exclusion ends_at_failure = {TRAIT_POSTGRESQL | TRAIT_RETURNS_ERRORS | TRAIT_STRICT,
                                                 "a failed statement ends the branch"};
static const struct exclusion raises_failures = {TRAIT_RAISES_ERRORS,
                                                 "nobody can overlook an exception; see handled_failure"};
static const struct exclusion defers_nothing = {TRAIT_MARIADB, "MariaDB has no deferred constraints"};
static const struct exclusion refuses_end = {TRAIT_MARIADB, "MariaDB refuses COMMIT and BEGIN in a branch"};
static const struct exclusion allows_end = {TRAIT_POSTGRESQL, "PostgreSQL executes COMMIT in a branch"};
static const struct exclusion hides_nothing = {
    TRAIT_POSTGRESQL | TRAIT_VOUCHES,
    "only MariaDB keeps the work, and TXN_CHECKS_ERRORS leaves that to the program"};
static const struct exclusion cannot_know = {TRAIT_BLIND, "only the caller of the steps has seen the COMMIT"};
static const struct exclusion caches_no_vote = {TRAIT_MARIADB, "libtx prepares no statement there"};
static const struct exclusion has_no_gap = {TRAIT_HANDLES, "txn_commit() has the connection to itself"};
static const struct exclusion has_no_standby = {TRAIT_MARIADB, "Assent waits only for PostgreSQL's standbys"};
static const struct exclusion has_no_pooler = {TRAIT_MARIADB, "PgBouncer serves only PostgreSQL"};

/* clang-format off */
#define SCENARIO(prefix, f, ...) {prefix #f, f, __VA_ARGS__}
#define DIRECT(f, e)          SCENARIO("", f, .exclusion = (e), .needs_daemons = true, .involves_orm = true)
#define WITHOUT_DAEMONS(f, e) SCENARIO("", f, .exclusion = (e), .involves_orm = true)
#define CRASH(f)              SCENARIO("", f, .needs_daemons = true)
#define WARM(f, e)            SCENARIO("warm_", f, .exclusion = (e), .needs_daemons = true, .is_warm = true)
#define REPLICATED(f)         SCENARIO("", f, ROUTE_REPLICATED, &has_no_standby, .needs_daemons = true)
#define POOLED(f)             SCENARIO("pooled_", f, ROUTE_POOLED, &has_no_pooler, .needs_daemons = true)
/* clang-format on */

const struct scenario scenarios[] = {
    WITHOUT_DAEMONS(commit, NULL),
    DIRECT(requests, NULL),
    WITHOUT_DAEMONS(commit_with_reader, NULL),
    WITHOUT_DAEMONS(rollback, NULL),
    WITHOUT_DAEMONS(ignored_failure, &raises_failures),
    WITHOUT_DAEMONS(handled_failure, &ends_at_failure),
    WITHOUT_DAEMONS(deferred_failure, &defers_nothing),
    WITHOUT_DAEMONS(savepoint, NULL),
    WITHOUT_DAEMONS(savepoint_after_failure, &counts_failures),
    WITHOUT_DAEMONS(application_commits, NULL),
    WITHOUT_DAEMONS(application_rolls_back, NULL),
    WITHOUT_DAEMONS(application_begins_again, &refuses_end),
    WITHOUT_DAEMONS(refused_commit_and_rollback, &allows_end),
    WITHOUT_DAEMONS(hidden_rollback, &hides_nothing),
    WITHOUT_DAEMONS(writes_after_own_rollback, NULL),
    WITHOUT_DAEMONS(reader_rolls_back, NULL),
    WITHOUT_DAEMONS(lost_after_own_commit, &cannot_know),
    WITHOUT_DAEMONS(lost_after_own_rollback, &cannot_know),
    WITHOUT_DAEMONS(unanswered_after_own_rollback, &cannot_know),
    WITHOUT_DAEMONS(lost_after_savepoint, NULL),
    DIRECT(session_is_cleaned, &caches_no_vote),
    WITHOUT_DAEMONS(reader_keeps_its_lock, NULL),
    WITHOUT_DAEMONS(marked_writer_commits_last, NULL),
    DIRECT(only_writer_is_not_prepared, NULL),
    DIRECT(stray_statement, &has_no_gap),
    DIRECT(lost_while_beginning, NULL),
    WITHOUT_DAEMONS(lost_while_working, NULL),
    DIRECT(lost_while_committing, NULL),
    DIRECT(lost_while_rolling_back, NULL),
    DIRECT(lost_one_phase_commit, NULL),
    DIRECT(deadlock, NULL),
    REPLICATED(standby_wait_cancelled_in_prepare),
    REPLICATED(standby_wait_cancelled_after_decision),
    REPLICATED(standby_wait_cancelled_in_one_phase),
    WARM(commit_with_reader, NULL),
    WARM(ignored_failure, &raises_failures),
    WARM(handled_failure, &ends_at_failure),
    WARM(deferred_failure, &defers_nothing),
    WARM(savepoint_after_failure, &counts_failures),
    WARM(application_commits, NULL),
    WARM(application_rolls_back, NULL),
    WARM(application_begins_again, &refuses_end),
    WARM(refused_commit_and_rollback, &allows_end),
    WARM(hidden_rollback, &hides_nothing),
    WARM(reader_rolls_back, NULL),
    WARM(savepoint, NULL),
    WARM(writes_after_own_rollback, NULL),
    WARM(reader_keeps_its_lock, NULL),
    WARM(marked_writer_commits_last, NULL),
    WARM(lost_while_beginning, NULL),
    WARM(lost_while_working, NULL),
    WARM(lost_while_rolling_back, NULL),
    WARM(stray_statement, &has_no_gap),
    WARM(lost_while_committing, NULL),
    WARM(lost_one_phase_commit, NULL),
    WARM(deadlock, NULL),
    POOLED(commit),
    POOLED(rollback),
    POOLED(ignored_failure),
    POOLED(deferred_failure),
    POOLED(savepoint_after_failure),
    POOLED(application_commits),
    POOLED(application_rolls_back),
    POOLED(lost_while_committing),
    POOLED(lost_one_phase_commit),
    CRASH(leader_change),
    /* These come last, so that one process serves all the others. */
    CRASH(killed_before_decision),
    CRASH(killed_after_decision),
    WARM(killed_before_decision, NULL),
    WARM(killed_after_decision, NULL),
    {NULL},
};
