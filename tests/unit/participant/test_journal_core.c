/* test_journal_core: the journal on a disk in memory, with a store that records the order of its changes. */
#include <stdio.h>
#include <stdlib.h>

#include "libtx/shared/protocol/txid.h"
#include "libtx/shared/util/log.h"
#include "participant/journal/applier.h"
#include "participant/journal/orphans.h"
#include "participant/journal/replay.h"
#include "participant/journal/requests.h"
#include "participant/journal/writer.h"
#include "tests/lib/mocks/memory_disk.h"
#include "tests/lib/test.h"
#include "tests/unit/broken_kit.h"

enum { KEPT = 512 /* the store records so many changes, and counts the rest */, LATER = TX_PARTICIPANT_LATER };
enum { OWN_GROUP = 7, NEW_GROUP = 8 };

struct content {
    char position[TX_POSITION_SIZE];
    int n, order[KEPT];
};

static struct journal journal;
static struct journal_config config;
static struct tx_error e;
static struct scene {
    struct content store, forced;
    int held, applies, answers[KEPT];
    int refusal;         /* the result of reserve */
    int poison;          /* apply fails for this transaction */
    bool is_lazy;        /* apply does not force */
    bool omits_position; /* apply never replaces a position */
    bool reads_one;      /* apply does not loop */
    bool fails_late;     /* apply stores everything, and then fails */
    bool is_open;
    int sessions;
    uint64_t group, now_ms;
} x;

static int reserve(void *arg, const struct tx_change *c, struct tx_error *error)
{
    (void)arg, (void)error;
    assert_int_equal(c->n_values, 2);
    assert_null(c->values[1]);
    x.held += x.refusal == 0;
    return x.refusal;
}

static void release(void *arg, const struct tx_change *c)
{
    (void)arg, (void)c;
    assert_true(x.held-- > 0);
}

static int sync_store(void *arg, struct tx_error *error)
{
    (void)arg, (void)error;
    if (!memory_disk_step())
        return 1;
    x.forced = x.store;
    return 0;
}

static int apply(void *arg, tx_changes *changes, const char *position, struct tx_error *error)
{
    struct content next = x.store;

    (void)arg;
    x.applies++;
    for (const struct tx_change *c; (c = tx_changes_next(changes)) != NULL;) {
        if (atoi(c->values[0]) == x.poison)
            return snprintf(error->msg, sizeof error->msg, "poison");
        next.order[next.n++ % KEPT] = atoi(c->values[0]);
        if (x.reads_one)
            break;
    }
    if (!x.omits_position || *next.position == '\0')
        strcpy(next.position, position);
    if (!memory_disk_step())
        return 1;
    x.store = next;
    if (!x.is_lazy)
        x.forced = next;
    memory_disk_step(); /* lets the process die before it sees the result */
    return x.fails_late;
}

static int get_position(void *arg, char *position, struct tx_error *error)
{
    (void)arg, (void)error;
    strcpy(position, x.store.position);
    return 0;
}

static const char *name(int t)
{
    static char gid[GID_SIZE];

    gid_format(&(struct txid){x.group, (uint64_t)(t % x.sessions) + 1, (uint64_t)(t / x.sessions) + 1, 9}, 1,
               gid);
    return gid;
}

static void answer(void *arg, const char *branch, int result, const char *reason)
{
    struct txid id;
    unsigned number;

    (void)arg;
    assert_true(gid_parse(branch, &id, &number));
    if (!memory_disk_is_dead())
        x.answers[((id.sequence - 1) * (uint64_t)x.sessions + id.session - 1) % KEPT] = result;
    if (reason != NULL)
        snprintf(e.msg, sizeof e.msg, "%s", reason);
}

static void stop(void)
{
    if (x.is_open)
        journal_release(&journal);
    x.is_open = false;
    assert_int_equal(x.held, 0);
}

static int restart(void)
{
    stop();
    journal_init(&journal, &config);
    x.is_open = true;
    return journal_replay(&journal, x.now_ms, &e);
}

FIXTURE(wipe)
{
    stop();
    memory_disk_reset();
    x = (struct scene){.sessions = 3, .group = OWN_GROUP, .now_ms = 1700000000000};
    config = (struct journal_config){
        {NULL, NULL, reserve, release, apply, get_position, sync_store, JOURNAL_RETENTION_S},
        &memory_disk.disk,
        4096,
        memory_disk_random,
        answer,
        NULL};
}

FIXTURE(start)
{
    wipe(NULL);
    assert_int_equal(restart(), TX_OK);
}

SUITE(.set_up = start, .tear_down = wipe);

static void cut_power(enum memory_loss loss)
{
    memory_disk_cut_power(loss);
    x.store = x.forced;
}

static int add_statement(int t, const char *statement)
{
    char number[16];

    snprintf(number, sizeof number, "%d", t);
    return journal_add(
        &journal,
        &(struct tx_change){
            .branch = name(t), .statement = statement, .values = (const char *[]){number, NULL}, .n_values = 2},
        &e);
}

static int add(int t)
{
    return add_statement(t, "take");
}

static void turn(void)
{
    if (journal_compose(&journal, x.now_ms))
        journal_finish_write(&journal, journal_force(&journal));
    journal_apply(&journal);
}

typedef int request(struct journal *j, const char *branch, struct tx_error *error);

static void submit(request *r, int t)
{
    x.answers[t % KEPT] = r(&journal, name(t), &e);
}

static int ask(request *r, int t)
{
    submit(r, t);
    turn();
    return x.answers[t % KEPT];
}

static void prepare(int first, int last)
{
    for (int t = first; t <= last; t++) {
        assert_int_equal(add(t), TX_OK);
        submit(journal_prepare, t);
    }
    turn();
    assert_int_equal(x.answers[last % KEPT], TX_OK);
}

static void finish(int first, int last)
{
    for (int t = first; t <= last; t++)
        submit(journal_commit, t);
    turn();
}

static void commit(int first, int last)
{
    for (int t = first; t <= last; t++) {
        prepare(t, t);
        assert_int_equal(ask(journal_commit, t), TX_OK);
    }
}

static int times_applied(int t)
{
    int n = 0;

    for (int i = 0; i < x.store.n; i++)
        n += x.store.order[i] == t;
    return n;
}

static void assert_fails(int rc, int code, const char *part)
{
    if (rc != code || strstr(e.msg, part) == NULL)
        fail_msg("%d \"%s\", not %d \"%s\"", rc, e.msg, code, part);
}

static void assert_refused(int code, const char *part)
{
    unsigned steps = memory_disk.steps;

    assert_fails(restart(), code, part);
    assert_int_equal(memory_disk.steps, steps);
}

/* A coordinator's work, with a fault at each step */

enum { PLAYED = 80, AT_ONCE = 5 };
enum stage { NEW, VOTING, TO_COMMIT, TO_ROLL_BACK, COMMITTED, ROLLED_BACK };

static const struct fault {
    const char *name;
    bool fails, dies, cuts_power;
    enum memory_loss loss;
} faults[] = {
    {"test_kill_at_each_write", .dies = true},
    {"test_power_cut_at_each_write", .dies = true, .cuts_power = true, .loss = LOSES_ALL},
    {"test_torn_sectors_at_each_write", .dies = true, .cuts_power = true, .loss = LOSES_SOME},
    {"test_failure_of_each_write", .fails = true},
    {"test_kill_after_each_failed_write", .fails = true, .dies = true},
    {"test_power_cut_after_each_failed_write", true, true, true, LOSES_ALL},
};

/* Restarts, and checks that the store gets its earlier changes back in the same order. */
static void recover(const struct fault *f)
{
    struct content before = x.store;
    unsigned again = memory_disk.steps + 1 + (unsigned)(memory_disk_random() % 12);

    memory_disk.fails_at = 0;
    for (int i = 0; i < 2; i++) { /* the first start may die too */
        if (f->cuts_power)
            cut_power(f->loss);
        memory_disk.dies_at = i == 0 ? again : 0;
        if (restart() != TX_OK && !memory_disk_is_dead())
            fail_msg("%s", e.msg);
    }
    memory_disk_cut_power(LOSES_ALL); /* a start must have forced all that it has read */
    assert_int_equal(restart(), TX_OK);
    assert_true(x.store.n >= before.n);
    assert_memory_equal(x.store.order, before.order, (size_t)before.n * sizeof *before.order);
}

static enum stage advance(enum stage stage, int t)
{
    int result = x.answers[t];

    if (stage == VOTING)
        return result == TX_OK && t % 7 != 0 ? TO_COMMIT : TO_ROLL_BACK;
    if (result != TX_OK) {
        assert_true(result == LATER || result == TX_EBUSY);
        return stage;
    }
    assert_int_equal(times_applied(t), stage == TO_COMMIT ? 2 : 0);
    return stage == TO_COMMIT ? COMMITTED : ROLLED_BACK;
}

/* Takes a few transactions one request further. The first stays prepared until the last is over. */
static bool play_turn(enum stage stages[])
{
    int chosen[AT_ONCE], n = 0;

    for (int t = 1; t <= PLAYED && n < AT_ONCE; t++) {
        if (stages[t] < COMMITTED && (t > 1 || stages[t] == NEW || stages[PLAYED] >= COMMITTED))
            chosen[n++] = t;
    }
    for (int i = n - 1; i >= 0; i--) {
        int t = chosen[i];

        if (stages[t] == NEW)
            stages[t] = add(t) == TX_OK && add_statement(t, "again") == TX_OK ? VOTING : TO_ROLL_BACK;
        submit(stages[t] == VOTING      ? journal_prepare
               : stages[t] == TO_COMMIT ? journal_commit
                                        : journal_rollback,
               t);
    }
    x.now_ms += 1000;
    turn();
    for (int i = 0; i < n; i++)
        stages[chosen[i]] = advance(stages[chosen[i]], chosen[i]);
    return n > 0;
}

/* Returns whether the run has reached the step. */
static bool play(const struct fault *f, unsigned step, bool is_lazy)
{
    enum stage stages[PLAYED + 1] = {NEW};
    bool has_reached;

    wipe(NULL);
    x.is_lazy = is_lazy;
    memory_disk.fails_at = f->fails ? step : 0;
    memory_disk.dies_at = f->dies ? step + (f->fails ? (f->cuts_power ? 6U : 1U) : 0U) : 0;
    if (restart() != TX_OK)
        recover(f);
    for (int turns = 0; play_turn(stages); turns++) {
        assert_true(turns < 4 * PLAYED);
        if (memory_disk_is_dead())
            recover(f);
    }
    has_reached = memory_disk.steps >= step;
    assert_int_equal(x.held, 0);
    recover(&faults[1]);
    assert_null(journal.branches);
    assert_true(journal.header.sequence >= 3 && x.store.n > PLAYED);
    for (int t = 1; t <= PLAYED; t++) {
        assert_int_equal(times_applied(t), stages[t] == COMMITTED ? 2 : 0);
        assert_int_equal(ask(journal_commit, t), stages[t] == COMMITTED ? TX_OK : TX_ENOTFOUND);
    }
    return has_reached;
}

static void play_each_step(void **state)
{
    unsigned step = 1;

    while (play(*state, step, false) && play(*state, step, true))
        step++;
    assert_true(step > 100);
}

TEST_ROWS(faults, play_each_step);

/* Requests */

TEST(test_concurrent_branches_share_forced_writes)
{
    memory_disk.syncs = 0;
    x.applies = 0;
    prepare(1, 12);
    finish(1, 12);
    assert_int_equal(x.store.n, 12);
    assert_int_equal(memory_disk.syncs, 2);
    assert_int_equal(x.applies, 1);
}

TEST(test_duplicates_after_a_restart_change_nothing)
{
    prepare(100, 100);
    commit(1, 90);
    assert_int_equal(restart(), TX_OK);
    for (int t = 1; t <= 90; t++) {
        assert_fails(add(t), TX_EREFUSED, "duplicate");
        assert_int_equal(ask(journal_prepare, t), TX_OK);
        assert_int_equal(ask(journal_commit, t), TX_OK);
        assert_int_equal(ask(journal_rollback, t), TX_EHEURISTIC);
    }
    assert_fails(add(100), TX_EREFUSED, "duplicate");
    assert_int_equal(ask(journal_prepare, 100), TX_OK);
    assert_int_equal(ask(journal_prepare, 91), TX_EROLLBACK);
    assert_int_equal(x.store.n, 90);
    assert_int_equal(x.held, 1);
}

/* A new group numbers its sessions and transactions from the start. */
TEST(test_a_commit_of_another_group_is_no_duplicate)
{
    commit(1, 90);
    x.group = NEW_GROUP;
    for (int t = 1; t <= 90; t++)
        assert_int_equal(ask(journal_commit, t), TX_ENOTFOUND);
    commit(1, 1);
    assert_int_equal(times_applied(1), 2);
}

TEST(test_commits_are_forgotten_after_a_day)
{
    x.sessions = KEPT;
    commit(1, 300);
    x.now_ms += 1000 * (uint64_t)JOURNAL_RETENTION_S;
    commit(301, 400);
    for (int t = 1; t <= 400; t++)
        assert_int_equal(ask(journal_commit, t), TX_OK);
    x.now_ms += 1000;
    commit(401, 500);
    assert_int_equal(ask(journal_commit, 1), TX_ENOTFOUND);
    assert_int_equal(ask(journal_commit, 301), TX_OK);
}

TEST(test_every_result_but_zero_is_a_refusal)
{
    const int results[] = {TX_PARTICIPANT_READ_ONLY, LATER, -1, TX_ELOCKED};

    for (int t = 1; t <= 4; t++) {
        x.refusal = 0;
        assert_int_equal(add(t), TX_OK);
        x.refusal = results[t - 1];
        assert_fails(add(t), TX_ESTATEMENT, "reserve returned");
        assert_fails(ask(journal_prepare, t), TX_ESTATEMENT, "reserve returned");
        assert_int_equal(ask(journal_rollback, t), TX_OK);
        assert_int_equal(x.held, 0);
    }
}

TEST(test_a_refused_recovery_stops_the_start)
{
    prepare(1, 1);
    x.refusal = 1;
    assert_fails(restart(), TX_EIO, "is_recovered");
    x.refusal = 0;
    assert_int_equal(restart(), TX_OK);
    assert_int_equal(ask(journal_commit, 1), TX_OK);
}

TEST(test_sizes_are_limited)
{
    static char large[JOURNAL_BRANCH_BYTES - 128];
    int t = 3;

    memset(large, 'x', sizeof large - 1);
    assert_int_equal(add_statement(1, large), TX_OK);
    assert_int_equal(ask(journal_prepare, 1), TX_OK);
    assert_int_equal(restart(), TX_OK);
    assert_int_equal(ask(journal_commit, 1), TX_OK);
    assert_int_equal(add_statement(2, large), TX_OK);
    assert_fails(add_statement(2, large), TX_ETOOBIG, "1 MiB");
    while (t < 100 && add_statement(t, large) == TX_OK)
        t++;
    assert_fails(add(t), TX_EBUSY, "64 MiB");
}

TEST(test_values_count_towards_the_limit)
{
    static char large[JOURNAL_BRANCH_BYTES];
    const struct tx_change change = {
        .branch = name(1), .statement = "take", .values = (const char *[]){large, NULL}, .n_values = 2};

    memset(large, 'x', sizeof large - 1);
    assert_fails(journal_add(&journal, &change, &e), TX_ETOOBIG, "1 MiB");
}

TEST(test_a_full_disk_votes_no_and_finishes_the_prepared)
{
    int t = 1;

    memory_disk.is_full = true;
    while (add(t) == TX_OK && ask(journal_prepare, t) == TX_OK)
        t++;
    assert_fails(x.answers[t], TX_EBUSY, "No space left on device. Make room");
    assert_true(t > 10);
    assert_int_equal(restart(), TX_OK);
    for (int i = 1; i < t; i++)
        assert_int_equal(ask(i % 2 ? journal_commit : journal_rollback, i), TX_OK);
    assert_int_equal(x.store.n, t / 2);
    memory_disk.is_full = false;
    commit(100, 150);
}

/* The store */

TEST(test_a_failing_change_blocks_the_later_ones_until_it_works)
{
    prepare(1, 4);
    x.poison = 2;
    finish(1, 3);
    assert_int_equal(x.answers[1], TX_OK);
    assert_fails(x.answers[3], TX_EBUSY, "cannot apply commit 2: poison");
    assert_fails(add(5), TX_EBUSY, "skip-2");
    assert_int_equal(ask(journal_rollback, 4), TX_OK);
    assert_int_equal(x.held, 2);
    x.poison = 0;
    turn();
    assert_int_equal(ask(journal_commit, 2), TX_OK);
    assert_int_equal(x.store.n, 3);
}

TEST(test_an_open_branch_votes_no_while_the_store_fails)
{
    prepare(1, 1);
    assert_int_equal(add(2), TX_OK);
    x.poison = 1;
    finish(1, 1);
    assert_fails(ask(journal_prepare, 2), TX_EBUSY, "poison");
    x.poison = 0;
    turn();
    assert_int_equal(x.store.n, 1);
    assert_fails(ask(journal_prepare, 2), TX_EBUSY, "poison"); /* a repeated request gets the same vote */
}

TEST(test_a_no_vote_outlasts_the_failed_write_that_caused_it)
{
    prepare(1, 1);
    assert_int_equal(add(2), TX_OK);
    memory_disk.fails_at = memory_disk.steps + 1;
    finish(1, 1);
    assert_int_equal(ask(journal_prepare, 2), TX_EBUSY);
    assert_int_equal(ask(journal_commit, 1), TX_OK);
    assert_int_equal(ask(journal_prepare, 2), TX_EBUSY);
}

static int get_no_position(void *arg, char *position, struct tx_error *error)
{
    (void)arg, (void)position, (void)error;
    return 0;
}

TEST(test_a_new_store_need_not_write_a_position)
{
    char position[TX_POSITION_SIZE] = "an earlier one";

    journal.config.store.get_position = get_no_position;
    assert_int_equal(journal_read_position(&journal, position, &e), TX_OK);
    assert_string_equal(position, "");
}

TEST(test_a_skipped_commit_stays_skipped)
{
    x.is_lazy = true;
    config.store.sync = NULL;
    prepare(1, 3);
    x.poison = 2;
    finish(1, 3);
    assert_fails(restart(), TX_EIO, "skip-2");
    memory_disk_put("skip-2", "", 0);
    memory_disk_put("skip-3", "", 0); /* has no effect, because that commit does not fail */
    assert_int_equal(restart(), TX_OK);
    x.poison = 0;
    cut_power(LOSES_ALL);
    assert_int_equal(restart(), TX_OK);
    assert_int_equal(ask(journal_commit, 2), TX_EHEURISTIC);
    assert_int_equal(times_applied(2), 0);
    assert_int_equal(x.store.n, 2);
}

/* Branches of another group */

static const char *request_file(const char *action, int t)
{
    static char file[JOURNAL_FILE_SIZE];

    snprintf(file, sizeof file, "%s-%s", action, name(t));
    return file;
}

static void check_orphans(uint64_t group)
{
    journal_check_orphans(&journal, group);
    turn();
}

TEST(test_only_one_request_for_another_group_s_branch_counts)
{
    prepare(1, 2);
    memory_disk_put(request_file("commit", 1), "", 0);
    check_orphans(0);
    check_orphans(OWN_GROUP);
    memory_disk_put(request_file("rollback", 1), "", 0);
    check_orphans(NEW_GROUP);
    assert_int_equal(x.held, 2);
    memory_disk.disk.remove(&memory_disk.disk, request_file("rollback", 1));
    check_orphans(NEW_GROUP);
    assert_int_equal(x.held, 1);
    assert_int_equal(times_applied(1), 1);
    assert_int_equal(ask(journal_rollback, 1), TX_EHEURISTIC); /* the old group returns after all */
}

static void count_ignored(void *arg, const char *line)
{
    *(int *)arg += strstr(line, "state=ignored") != NULL;
}

static int count_lines_about(const char *file, uint64_t group)
{
    int n = 0;

    memory_disk_put(file, "", 0);
    log_divert(count_ignored, &n);
    check_orphans(group);
    check_orphans(group);
    log_divert(NULL, NULL);
    memory_disk.disk.remove(&memory_disk.disk, file);
    return n;
}

TEST(test_a_request_without_effect_is_logged_once)
{
    prepare(1, 2);
    assert_int_equal(count_lines_about(request_file("commit", 1), OWN_GROUP), 1);
    assert_int_equal(count_lines_about(request_file("rollback", 3), NEW_GROUP), 1);
    assert_int_equal(count_lines_about(request_file("comit", 1), NEW_GROUP), 1);
    assert_int_equal(count_lines_about("commit", NEW_GROUP), 1);
    assert_int_equal(count_lines_about(request_file("skipped", 3), NEW_GROUP), 0);
    assert_int_equal(x.held, 2);
    assert_int_equal(count_lines_about(request_file("commit", 1), NEW_GROUP), 0);
    assert_int_equal(x.held, 1);
}

TEST(test_an_operator_s_request_survives_a_power_cut_at_each_write)
{
    bool has_died = true;

    for (unsigned step = 1; has_died; step++) {
        start(NULL);
        prepare(1, 2);
        memory_disk_put(request_file("commit", 1), "", 0);
        memory_disk_put(request_file("rollback", 2), "", 0);
        memory_disk.disk.sync_names(&memory_disk.disk);
        memory_disk.dies_at = memory_disk.steps + step;
        check_orphans(NEW_GROUP);
        has_died = memory_disk_is_dead();
        memory_disk.dies_at = 0;
        cut_power(LOSES_SOME);
        assert_int_equal(restart(), TX_OK);
        check_orphans(NEW_GROUP);
        assert_int_equal(x.held, 0);
        assert_int_equal(times_applied(1), 1);
        assert_int_equal(times_applied(2), 0);
    }
}

TEST(test_an_apply_without_the_position_is_noticed_at_the_first_start, .set_up = wipe)
{
    x.omits_position = true;
    for (int i = 0; i < 2; i++)
        assert_fails(restart(), TX_EREFUSED, "Check that apply stores it");
}

TEST(test_an_apply_without_a_loop_is_noticed_at_the_first_commit)
{
    prepare(1, 1);
    x.reads_one = true;
    for (int i = 0; i < 2; i++)
        assert_fails(ask(journal_commit, 1), TX_EBUSY, "Make apply loop");
}

TEST(test_an_apply_that_fails_after_storing_is_not_repeated)
{
    prepare(1, 1);
    x.fails_late = true;
    for (int i = 0; i < 3; i++)
        assert_fails(ask(journal_commit, 1), TX_EBUSY, "nothing if it fails");
    x.fails_late = false;
    assert_int_equal(restart(), TX_OK);
    assert_int_equal(ask(journal_commit, 1), TX_OK);
    assert_int_equal(x.store.n, 1);
}

TEST(test_an_older_store_catches_up_until_its_commits_are_pruned)
{
    struct content backup;
    int t = 2;

    prepare(100, 100);
    commit(1, 1);
    backup = x.store;
    for (; journal.header.sequence < 3; t++) {
        x.store = backup;
        assert_int_equal(restart(), TX_OK);
        assert_int_equal(x.store.n, t - 1);
        assert_int_equal(x.held, 1);
        commit(t, t);
    }
    x.store = backup;
    assert_refused(TX_EREFUSED, "the store is too old");
}

TEST(test_a_store_that_does_not_fit_is_refused)
{
    struct content first = x.store, second;
    uint8_t backup[16384];
    size_t len;
    const uint8_t *log = memory_disk_bytes(JOURNAL_LOG, &len);

    memcpy(backup, log, len);
    commit(1, 1);
    second = x.store;
    memory_disk_put(JOURNAL_LOG, backup, len);
    assert_refused(TX_EREFUSED, "the journal is too old");
    x.store = first;
    assert_int_equal(restart(), TX_OK);
    commit(2, 2);
    x.store = second;
    assert_refused(TX_EREFUSED, "other commits");
    *x.store.position = 'f';
    assert_refused(TX_EREFUSED, "another journal");
    *x.store.position = 'x';
    assert_refused(TX_EREFUSED, "not a position");
    *x.store.position = '\0';
    assert_refused(TX_EREFUSED, "the store is new");
    x.store = second;
    memory_disk_reset();
    assert_refused(TX_EREFUSED, "journal is missing");
}

/* The file */

TEST(test_only_the_last_frame_may_be_damaged)
{
    size_t len, last, table;
    uint8_t *log;

    commit(1, 30);
    last = journal.offset;
    prepare(31, 31);
    table = journal.header.size;
    log = memory_disk_bytes(JOURNAL_LOG, &len);
    assert_true(len > table && journal.offset > last);
    for (size_t i = 0; i < len; i++) {
        if ((i >= 56 && i < WAL_FORMAT_FIRST) || (i >= last && i < table))
            continue;
        log[i] ^= 4;
        assert_refused(TX_ECORRUPT, "Restore");
        log[i] ^= 4;
    }
    log[last + 40] ^= 4;
    assert_int_equal(restart(), TX_OK);
    assert_null(journal.branches);
    memory_disk_put(JOURNAL_LOG, log, len - 1);
    assert_refused(TX_ECORRUPT, "cut off");
}

TEST(test_a_later_version_is_refused)
{
    const struct wal_entry start_record = {0, JOURNAL_START, 4, (const uint8_t[4]){JOURNAL_VERSION + 1}};
    size_t len;

    wal_format_put_frame(memory_disk_bytes(JOURNAL_LOG, &len) + WAL_FORMAT_FIRST, &start_record, 1, 0,
                         journal.header.salt, WAL_FORMAT_FIRST);
    assert_refused(TX_EPROTO, "version 2");
}

TEST(test_the_invariants_notice_commits_out_of_order)
{
    struct journal_branch *first;

    prepare(1, 2);
    submit(journal_commit, 1);
    submit(journal_commit, 2);
    assert_true(journal_compose(&journal, x.now_ms));
    journal_finish_write(&journal, journal_force(&journal));
    first = TAILQ_FIRST(&journal.committed);
    TAILQ_REMOVE(&journal.committed, first, link);
    TAILQ_INSERT_TAIL(&journal.committed, first, link);
    assert_breaks(add(3), "next->position.commits");
}

static bool is_long_run(void)
{
    return getenv("ASSENT_SHORT_SIM") == NULL;
}

TEST(test_a_start_after_a_million_commits_reads_one_log, .only_if = is_long_run)
{
    enum { MILLION = 1000000, BATCH = 500 };

    config.log_bytes = JOURNAL_LOG_BYTES;
    x.sessions = 100;
    assert_int_equal(restart(), TX_OK);
    for (int t = 1; t < MILLION; t += BATCH) {
        prepare(t, t + BATCH - 1);
        finish(t, t + BATCH - 1);
    }
    assert_null(journal.branches);
    memory_disk.read_bytes = 0;
    assert_int_equal(restart(), TX_OK);
    assert_true(memory_disk.read_bytes < JOURNAL_LOG_BYTES + (1 << 20));
    assert_int_equal(x.store.n, MILLION);
    for (int t = 1; t < 2 * MILLION; t += 997)
        assert_int_equal(ask(journal_commit, t), t <= MILLION ? TX_OK : TX_ENOTFOUND);
}
