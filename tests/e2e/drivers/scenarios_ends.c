/* scenarios_ends: the application ends its branch. A binding refuses that if it can. Otherwise libtx reports
 * what it knows. */
#include <stdio.h>
#include <string.h>

#include "libtx/shared/db/mariadb.h"
#include "tests/e2e/drivers/scene.h"

/* Returns whether the statement has succeeded. */
static bool attempt(struct program *p, const char *sql)
{
    scene_execute(p, sql, OK | FAILED);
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
    scene_execute(p, sql, OK);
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
    return scene_is_pooled(&s->programs[0]) ? HEURISTIC | HAZARD : HEURISTIC;
}

static void end_branch_early(struct scene *s, bool commits)
{
    struct program *p = scene_start(s);

    for (int i = 0; i < 4; i++) {
        const char *command = i < 2 ? "commit" : "rollback";
        bool has_ended;

        program_write(p, 2 - i % 2);
        if ((s->traits & TRAIT_MARIADB) != 0)
            has_ended = attempt_xa_end(s, p, commits);
        else
            has_ended = attempt(p, commits ? "COMMIT" : "ROLLBACK");
        scene_end(p, command,
                  has_ended ? results_after_end(s, commits, command) : results_of_rollback(command));
        program_assert_marks(p, has_ended && commits, false);
    }
    scene_assert_commits(p);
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
    struct program *p = scene_start(s);
    char foreign[NAME_SIZE];

    for (int i = 0; i < 4; i++) {
        bool commits = i < 2;

        program_write(p, 2 - i % 2);
        if (!attempt(p, commits ? "COMMIT AND CHAIN" : "ROLLBACK")) {
            scene_execute(p, "BEGIN", FAILED);
            scene_end(p, "commit", ROLLED_BACK);
            continue;
        }
        if (!commits)
            scene_execute(p, "BEGIN", OK);
        scene_write_extra_mark(p, foreign);
        scene_end(p, "commit", results_after_end(s, commits, "commit"));
        program_assert_marks(p, commits, false);
        if ((s->traits & TRAIT_HANDLES) != 0)
            scene_execute(p, "ROLLBACK", OK);
        assert_false(bank_keeps(p->banks[0], foreign));
    }
    scene_assert_commits(p);
}

/* The application ignores all errors. If its later write commits, it must not hear of a rollback. */
static void writes_after_own_rollback(struct scene *s)
{
    struct program *p = scene_start(s);
    char later[NAME_SIZE];

    for (int i = 0; i < 8; i++) {
        const char *command = i % 4 < 2 ? "commit" : "rollback";
        bool has_ended;

        program_write(p, 2 - i % 2);
        if (i >= 4)
            scene_execute(p, "SAVEPOINT s", OK); /* the command tag of ROLLBACK is now ambiguous */
        has_ended = attempt(p, i < 4 ? "ROLLBACK" : "/* declined */ ROLLBACK");
        snprintf(later, sizeof later, "%s_later", p->mark);
        program_send_mark(p, p->banks[0], later);
        program_expect(p, (s->traits & (TRAIT_HANDLES | TRAIT_BLIND | TRAIT_NOTES)) != 0 ? OK : FAILED);
        scene_end(p, command, has_ended ? HAZARD : results_of_rollback(command));
        program_assert_marks(p, false, false);
        assert_true(has_ended || !bank_keeps(p->banks[0], later));
    }
    scene_assert_commits(p);
}

/* The branch that the application wants undone has only read, and the other one has written. */
static void reader_rolls_back(struct scene *s)
{
    struct program *p = scene_start(s);

    for (int round = 0; round < 2; round++) {
        program_write(p, 1);
        program_do(p, "enlist %s", p->banks[1]->resource);
        program_send(p, "sql %s ROLLBACK", p->banks[1]->resource);
        program_expect(p, OK | FAILED);
        scene_end(p, "commit", p->code == TX_OK ? results_after_end(s, false, "commit") : ROLLED_BACK);
        program_assert_marks(p, false, false);
    }
}

static void lost_after_own_commit(struct scene *s)
{
    struct program *p = scene_start(s);
    bool has_ended;

    program_write(p, 2);
    has_ended = attempt(p, "COMMIT");
    tcp_proxy_cut(p->banks[0]->proxy);
    scene_execute(p, "SELECT 1", FAILED);
    scene_end(p, "commit", has_ended ? HEURISTIC | HAZARD : ROLLED_BACK);
}

/* The savepoint makes the command tag ambiguous, and the server can no longer be asked. */
static void lost_after_own_rollback(struct scene *s)
{
    struct program *p = scene_start(s);
    char later[NAME_SIZE];

    for (int round = 0; round < 2; round++) { /* in the second one, the commit discovers the loss */
        bool has_ended;

        program_write(p, 2);
        scene_execute(p, "SAVEPOINT s", OK);
        has_ended = attempt(p, "ROLLBACK");
        if (has_ended)
            scene_write_extra_mark(p, later);
        tcp_proxy_cut(p->banks[0]->proxy);
        if (round == 0)
            scene_execute(p, "SELECT 1", FAILED);
        scene_end(p, "commit", has_ended ? HAZARD : ROLLED_BACK);
        program_connect(p, p->banks[0]);
    }
}

/* The later write commits by itself, but its answer never arrives. */
static void unanswered_after_own_rollback(struct scene *s)
{
    struct program *p = scene_start(s);
    struct bank *b = p->banks[0];

    for (int round = 0; round < 2; round++) {
        program_write(p, 2);
        if (round == 0)
            scene_execute(p, "SAVEPOINT s", OK);
        if (!attempt(p, "ROLLBACK")) {
            scene_end(p, "commit", ROLLED_BACK);
            continue;
        }
        tcp_proxy_hold_at(b->proxy, 2);
        program_send(p, "sql %s INSERT INTO marks VALUES ('%s_later')", b->resource, p->mark);
        if (program_await_hold(p, b))
            tcp_proxy_cut(b->proxy);
        program_expect(p, FAILED);
        scene_end(p, "commit", HAZARD);
        program_connect(p, b);
    }
}

static void lost_after_savepoint(struct scene *s)
{
    struct program *p = scene_start(s);
    char later[NAME_SIZE];

    program_write(p, 2);
    scene_execute(p, "SAVEPOINT s", OK);
    scene_execute(p, "ROLLBACK TO SAVEPOINT s", OK);
    scene_write_extra_mark(p, later);
    tcp_proxy_cut(p->banks[0]->proxy);
    scene_execute(p, "SELECT 1", FAILED);
    scene_end(p, "commit", ROLLED_BACK);
}

/* After two commits, libtx votes with a prepared statement. The commit must succeed even if the application
 * has deallocated that statement, or has reset the marker. */
static void session_is_cleaned(struct scene *s)
{
    static const char *const cleaners[] = {"DEALLOCATE ALL", "DO 'BEGIN EXECUTE ''DEALLOCATE ALL''; END'",
                                           "RESET ALL"};
    struct program *p = scene_start(s);

    for (size_t i = 0; i < sizeof cleaners / sizeof *cleaners; i++) {
        scene_assert_commits(p);
        scene_assert_commits(p);
        program_write(p, 2);
        scene_execute(p, cleaners[i], OK);
        scene_end(p, "commit", OK);
        scene_assert_commits(p);
        program_connect(p, p->banks[0]);
    }
}

static void refused_commit_and_rollback(struct scene *s)
{
    struct program *p = scene_start(s);

    for (int n = 2; n > 0; n--) {
        program_write(p, n);
        scene_execute(p, "COMMIT", FAILED);
        scene_end(p, "rollback", OK);
        program_write(p, n);
        scene_execute(p, "ROLLBACK", FAILED);
        scene_end(p, "commit", ROLLED_BACK);
    }
    scene_assert_commits(p);
}

/* The procedure's handler hides that the server has refused its ROLLBACK. */
static void hidden_rollback(struct scene *s)
{
    struct program *p = scene_start(s);

    bank_ask(p->banks[0],
             "CREATE PROCEDURE IF NOT EXISTS settle(declines boolean) BEGIN"
             " DECLARE CONTINUE HANDLER FOR SQLEXCEPTION DO 0; IF declines THEN ROLLBACK; END IF; END");
    for (int n = 2; n > 0; n--) {
        program_write(p, n);
        scene_execute(p, "CALL settle(true)", OK);
        scene_execute(p, "CALL settle(false)", OK);
        scene_end(p, "commit", ROLLED_BACK);
        program_write(p, n);
        scene_execute(p, "CALL settle(false)", OK);
        scene_end(p, "commit", OK);
    }
    for (int declines = 1; declines >= 0; declines--) { /* as the first statement */
        program_send_begin(p, 2);
        program_expect(p, OK);
        scene_execute(p, declines ? "CALL settle(true)" : "CALL settle(false)", OK);
        for (int i = 0; i < 2; i++) {
            program_send_mark(p, p->banks[i], p->mark);
            program_expect(p, OK);
        }
        scene_end(p, "commit", declines ? ROLLED_BACK : OK);
    }
}

/* Executes `sql` before the first request of a commit, then before the second one, and so on. */
static void stray_at_each_request(struct program *p, int n_branches, const char *sql, unsigned results)
{
    for (int request = 1;; request++) {
        program_write(p, n_branches);
        print_message("# %s: \"%s\" before request %d\n", p->mark, sql, request);
        program_do(p, "stray %s %d %s", p->banks[0]->resource, request, sql);
        scene_end(p, "commit", results);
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
    struct program *p = scene_start(s);

    for (size_t i = 0; i < sizeof strays / sizeof *strays; i++) {
        for (int n = 2; n > 0; n--)
            stray_at_each_request(p, n, strays[i].sql,
                                  (s->traits & TRAIT_MARIADB) != 0 ? strays[i].mariadb : strays[i].postgresql);
    }
}

/* The list */

static const struct exclusion refuses_end = {TRAIT_MARIADB, "MariaDB refuses COMMIT and BEGIN in a branch"};
static const struct exclusion allows_end = {TRAIT_POSTGRESQL, "PostgreSQL executes COMMIT in a branch"};
static const struct exclusion hides_nothing = {
    TRAIT_POSTGRESQL | TRAIT_VOUCHES,
    "only MariaDB keeps the work, and TXN_CHECKS_ERRORS leaves that to the program"};
static const struct exclusion cannot_know = {TRAIT_BLIND, "only the caller of the steps has seen the COMMIT"};
static const struct exclusion caches_no_vote = {TRAIT_MARIADB, "libtx prepares no statement there"};
static const struct exclusion has_no_gap = {TRAIT_HANDLES, "txn_commit() has the connection to itself"};

const struct scenario scenarios_ends[] = {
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
    DIRECT(stray_statement, &has_no_gap),
    WARM(application_commits, NULL),
    WARM(application_rolls_back, NULL),
    WARM(application_begins_again, &refuses_end),
    WARM(refused_commit_and_rollback, &allows_end),
    WARM(hidden_rollback, &hides_nothing),
    WARM(reader_rolls_back, NULL),
    WARM(writes_after_own_rollback, NULL),
    WARM(stray_statement, &has_no_gap),
    POOLED(application_commits),
    POOLED(application_rolls_back),
    {.next_list = scenarios_lone},
};
