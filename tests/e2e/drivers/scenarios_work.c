/* scenarios_work: commits without a fault, failed statements, savepoints and the order of commits. */

#include "tests/e2e/drivers/budgets.h"
#include "tests/e2e/drivers/scene.h"

/* Without a fault */

static void commit(struct scene *s)
{
    struct program *p = scene_start(s);

    for (int round = 0; round < 2; round++) { /* the second one uses what libtx remembers of a connection */
        for (int n = 2; n > 0; n--) {
            program_write(p, n);
            scene_end(p, "commit", OK);
            program_do(p, "plan logged");
            program_write(p, n);
            scene_end(p, "commit logged", OK);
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
    struct program *p = scene_start(s);

    requests_assert(s->adapter, (struct request_meter *[]){&p->banks[0]->meter, &p->banks[1]->meter}, transfer,
                    p);
}

static void run_workload(void *program, enum workload workload)
{
    struct program *p = program;

    if (workload == WORK_TRANSFER) {
        transfer(p);
        return;
    }
    program_send_begin(p, 1);
    program_expect(p, OK);
    scene_execute(p,
                  workload == WORK_WRITE ? "UPDATE accounts SET balance = balance + 1 WHERE id = 2"
                                         : "SELECT balance FROM accounts WHERE id = 2",
                  OK);
    program_do(p, "commit");
}

static void budgets(struct scene *s)
{
    struct program *p = scene_start(s);

    world_await_old_flush(p->banks[0]->server);
    budgets_assert(s->adapter, (struct request_meter *[]){&p->banks[0]->meter, &p->banks[1]->meter},
                   run_workload, p);
}

static void write_and_read(struct program *p)
{
    program_write(p, 1);
    program_do(p, "enlist %s", p->banks[1]->resource);
    program_do(p, "sql %s SELECT count(*) FROM marks", p->banks[1]->resource);
}

static void commit_with_reader(struct scene *s)
{
    struct program *p = scene_start(s);

    write_and_read(p);
    scene_end(p, "commit", OK);
    scene_assert_commits(p);
}

static void rollback(struct scene *s)
{
    struct program *p = scene_start(s);

    for (int n = 2; n > 0; n--) {
        program_write(p, n);
        scene_end(p, "rollback", OK);
    }
    scene_assert_commits(p);
}

/* The application's own statements */

static void ignored_failure(struct scene *s)
{
    struct program *p = scene_start(s);

    for (int n = 2; n > 0; n--) {
        program_write(p, n);
        scene_fail_statement(p);
        scene_end(p, "commit", ROLLED_BACK);
        program_write(p, n);
        scene_fail_statement(p);
        scene_end(p, "rollback", OK);
    }
    scene_assert_commits(p);
}

/* MariaDB undoes only the statement that has failed. */
static void handled_failure(struct scene *s)
{
    struct program *p = scene_start(s);

    for (int n = 2; n > 0; n--) {
        program_write(p, n);
        scene_fail_statement(p);
        scene_end(p, "commit", OK);
    }
}

/* The server itself refuses the PREPARE or the COMMIT. */
static void deferred_failure(struct scene *s)
{
    struct program *p = scene_start(s);

    for (int n = 2; n > 0; n--) {
        program_write(p, n);
        scene_execute(p, "INSERT INTO checked VALUES (1), (1)", OK);
        scene_end(p, "commit", ROLLED_BACK);
    }
    scene_assert_commits(p);
}

static void roll_back_to_savepoint(struct program *p, bool fails)
{
    char undone[NAME_SIZE];

    for (int n = 2; n > 0; n--) {
        program_write(p, n);
        scene_execute(p, "SAVEPOINT s", OK);
        scene_write_extra_mark(p, undone);
        if (fails)
            scene_fail_statement(p);
        scene_execute(p, "ROLLBACK TO SAVEPOINT s", OK);
        scene_end(p, "commit", OK);
        assert_false(bank_keeps(p->banks[0], undone));
    }
}

static void savepoint(struct scene *s)
{
    roll_back_to_savepoint(scene_start(s), false);
}

static void savepoint_after_failure(struct scene *s)
{
    roll_back_to_savepoint(scene_start(s), true);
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
    struct program *p = scene_start(s);

    for (int round = 0; round < 2; round++) { /* the second one follows a transaction that wrote to both */
        program_write(p, 1);
        program_do(p, "enlist %s", p->banks[1]->resource);
        program_do(p, "sql %s SELECT id FROM accounts WHERE id = 2 FOR UPDATE", p->banks[1]->resource);
        assert_lock_outlasts_write(p);
        scene_assert_commits(p);
    }
}

/* The only writer needs no decision, whatever the previous transaction has done. */
static void only_writer_is_not_prepared(struct scene *s)
{
    struct program *p = scene_start(s);
    struct bank *b = p->banks[0];

    scene_assert_commits(p);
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
    struct program *p = scene_start(s);

    program_write(p, 2);
    program_do(p, "sql %s UPDATE accounts SET balance = balance + 1 WHERE id = 2", p->banks[1]->resource);
    program_do(p, "last %s", p->banks[1]->resource);
    assert_lock_outlasts_write(p);
}

/* The list */

static const struct exclusion counts_failures = {TRAIT_RETURNS_ERRORS,
                                                 "a failed statement always makes it vote no"};
static const struct exclusion ends_at_failure = {TRAIT_POSTGRESQL | TRAIT_RETURNS_ERRORS | TRAIT_STRICT,
                                                 "a failed statement ends the branch"};
static const struct exclusion raises_failures = {TRAIT_RAISES_ERRORS,
                                                 "nobody can overlook an exception; see handled_failure"};
static const struct exclusion defers_nothing = {TRAIT_MARIADB, "MariaDB has no deferred constraints"};

const struct scenario scenarios_work[] = {
    WITHOUT_DAEMONS(commit, NULL),
    DIRECT(requests, NULL),
    SCENARIO("", budgets, .needs_daemons = true),
    WITHOUT_DAEMONS(commit_with_reader, NULL),
    WITHOUT_DAEMONS(rollback, NULL),
    WITHOUT_DAEMONS(ignored_failure, &raises_failures),
    WITHOUT_DAEMONS(handled_failure, &ends_at_failure),
    WITHOUT_DAEMONS(deferred_failure, &defers_nothing),
    WITHOUT_DAEMONS(savepoint, NULL),
    WITHOUT_DAEMONS(savepoint_after_failure, &counts_failures),
    WITHOUT_DAEMONS(reader_keeps_its_lock, NULL),
    WITHOUT_DAEMONS(marked_writer_commits_last, NULL),
    DIRECT(only_writer_is_not_prepared, NULL),
    WARM(commit_with_reader, NULL),
    WARM(ignored_failure, &raises_failures),
    WARM(handled_failure, &ends_at_failure),
    WARM(deferred_failure, &defers_nothing),
    WARM(savepoint_after_failure, &counts_failures),
    WARM(savepoint, NULL),
    WARM(reader_keeps_its_lock, NULL),
    WARM(marked_writer_commits_last, NULL),
    POOLED(commit),
    POOLED(rollback),
    POOLED(ignored_failure),
    POOLED(deferred_failure),
    POOLED(savepoint_after_failure),
    PGPOOL(ignored_failure),
    PGPOOL(deferred_failure),
    PGPOOL(savepoint),
    PGPOOL(savepoint_after_failure),
    {.next_list = scenarios_ends},
};
