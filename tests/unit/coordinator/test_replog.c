/* Tests of replog with a group of one: committed entries are replayed in order after any stop or crash. */
#include "tests/lib/test.h"
#include "tests/unit/coordinator/wal_kit.h"

#include <sys/resource.h>
#include <sys/wait.h>

#include <signal.h>

#include "coordinator/raft/replog.h"
#include "coordinator/raft/replog_internal.h"
#include "libtx/shared/util/log.h"

enum { SEGMENT = 16384, SNAPSHOT = 32768, ENTRY = 100 };

/* A state machine that counts the entries it applies. The n-th entry contains n. */
struct machine {
    char dir[KIT_PATH];
    uv_loop_t loop;
    struct replog *r;
    struct replog_options options;
    struct tx_error error;
    uint64_t value;    /* entries applied, those of the snapshot included */
    uint64_t restored; /* the value restored from the snapshot */
    uint64_t applied_here;
    uint64_t next; /* the next value to propose */
    uint64_t last_index;
    unsigned committed, refused, unknown, leader, fatal, restores;
    uint64_t goal; /* the loop stops at this value */
    bool refuse_apply, closed;
};

static int on_apply(void *ctx, uint64_t index, const void *data, size_t len, struct tx_error *e)
{
    struct machine *m = ctx;
    uint64_t n;

    assert_int_equal(len, ENTRY);
    assert_true(index > m->last_index);
    m->last_index = index;
    if (m->refuse_apply)
        return err_set(e, TX_ECORRUPT, "the machine does not like it");
    memcpy(&n, data, sizeof n);
    assert_int_equal(n, m->value + 1);
    m->value = n;
    m->applied_here++;
    return 0;
}

static int on_restore(void *ctx, const void *data, size_t len, struct tx_error *e)
{
    struct machine *m = ctx;
    struct cur c;

    (void)e;
    cur_init(&c, data, len);
    m->value = m->restored = cur_u64(&c);
    assert_true(cur_done(&c));
    m->restores++;
    return 0;
}

static void on_snapshot(void *ctx, struct buf *out)
{
    buf_put_u64(out, ((struct machine *)ctx)->value);
}

static void on_role(void *ctx, enum replog_role role, uint64_t term, uint64_t leader_id)
{
    struct machine *m = ctx;

    assert_int_equal(role, REPLOG_LEADER);
    assert_true(term >= 1);
    assert_int_equal(leader_id, 1);
    m->leader++;
    uv_stop(&m->loop);
}

static void on_fatal(void *ctx, const struct tx_error *e)
{
    struct machine *m = ctx;

    m->fatal++;
    m->error = *e;
    uv_stop(&m->loop);
}

static void on_end(void *arg, enum replog_result result, uint64_t index)
{
    struct machine *m = arg;

    assert_int_equal(m->fatal, 0);
    if (result == REPLOG_COMMITTED) {
        /* The entry has been applied just before. */
        assert_int_equal(index, m->last_index);
        m->committed++;
    }
    m->refused += result == REPLOG_REFUSED;
    m->unknown += result == REPLOG_UNKNOWN;
    if (m->goal != 0 && m->value == m->goal)
        uv_stop(&m->loop);
}

static void on_closed(void *arg)
{
    ((struct machine *)arg)->closed = true;
}

static struct replog_options machine_options(const char *dir)
{
    return (struct replog_options){.data_dir = dir,
                                   .node_id = 1,
                                   .address = "tcp://127.0.0.1:7402",
                                   .bootstrap = true,
                                   .segment_bytes = SEGMENT,
                                   .snapshot_bytes = SNAPSHOT};
}

static void machine_init(struct machine *m)
{
    memset(m, 0, sizeof *m);
    kit_mkdir(m->dir);
    assert_int_equal(uv_loop_init(&m->loop), 0);
    m->options = machine_options(m->dir);
}

static void machine_release(struct machine *m)
{
    assert_int_equal(uv_loop_close(&m->loop), 0);
    kit_rmdir(m->dir);
}

static int machine_open(struct machine *m)
{
    const struct replog_callbacks callbacks = {.ctx = m,
                                               .apply = on_apply,
                                               .restore = on_restore,
                                               .snapshot = on_snapshot,
                                               .role = on_role,
                                               .fatal = on_fatal};

    m->value = m->restored = m->applied_here = m->last_index = m->goal = 0;
    m->committed = m->refused = m->unknown = m->leader = m->fatal = m->restores = 0;
    m->closed = false;
    return replog_open(&m->r, &m->loop, &m->options, &callbacks, &m->error);
}

/* Opens the log and waits until the node leads. */
static void machine_start(struct machine *m)
{
    if (machine_open(m) != 0)
        fail_msg("open: %s", m->error.msg);
    uv_run(&m->loop, UV_RUN_DEFAULT);
    assert_int_equal(m->fatal, 0);
    assert_int_equal(m->leader, 1);
    m->next = m->value + 1;
}

static void machine_stop(struct machine *m)
{
    replog_close(m->r, on_closed, m);
    uv_run(&m->loop, UV_RUN_DEFAULT);
    assert_true(m->closed);
}

static void propose_one(struct machine *m, replog_propose_cb cb)
{
    uint8_t *data = calloc(1, ENTRY);

    assert_non_null(data);
    memcpy(data, &m->next, sizeof m->next);
    m->next++;
    replog_propose(m->r, data, ENTRY, cb, m);
}

static void propose(struct machine *m, size_t n)
{
    for (size_t i = 0; i < n; i++)
        propose_one(m, on_end);
}

/* Proposes n entries at once, and waits until they are applied. */
static void commit(struct machine *m, size_t n)
{
    m->goal = m->value + n;
    propose(m, n);
    uv_run(&m->loop, UV_RUN_DEFAULT);
    assert_int_equal(m->fatal, 0);
    assert_int_equal(m->value, m->goal);
}

/* The tests */

TEST(leads_alone)
{
    struct replog_member member = {.id = 0};
    struct replog_status s;
    struct machine m;
    uint64_t group;

    machine_init(&m);
    assert_int_equal(machine_open(&m), 0);
    replog_get_status(m.r, &s);
    assert_int_equal(s.role, REPLOG_FOLLOWER);
    propose(&m, 2); /* the node does not lead yet */
    uv_run(&m.loop, UV_RUN_DEFAULT);
    assert_int_equal(m.refused, 2);
    assert_int_equal(m.leader, 1);
    replog_get_status(m.r, &s);
    assert_int_equal(s.role, REPLOG_LEADER);
    assert_int_equal(s.leader_id, 1);
    assert_int_equal(s.node_id, 1);
    assert_int_equal(s.term, 1);
    assert_int_equal(s.applied_index, 2); /* the configuration and the no-op */
    assert_int_equal(replog_members(m.r, &member, 0), 0);
    assert_int_equal(member.id, 0);
    assert_int_equal(replog_members(m.r, &member, 1), 1);
    assert_int_equal(member.id, 1);
    assert_true(member.voter);
    group = replog_group(m.r);
    assert_int_not_equal(group, 0);
    machine_stop(&m);
    machine_start(&m);
    assert_int_equal(replog_group(m.r), group);
    machine_stop(&m);
    machine_release(&m);
}

TEST(applied_again)
{
    struct machine m;

    machine_init(&m);
    m.options.snapshot_bytes = (size_t)1 << 30;
    machine_start(&m);
    for (size_t n = 1; n < 30; n++)
        commit(&m, n);
    assert_int_equal(m.committed, 435);
    machine_stop(&m);
    for (uint64_t i = 0; i < 3; i++) {
        machine_start(&m);
        assert_int_equal(m.value, 435 + i * 50);
        assert_int_equal(m.restores, 0);
        commit(&m, 50);
        machine_stop(&m);
    }
    machine_release(&m);
}

/* Proposals from one turn of the loop share a write, as do those that arrive during a write. */
TEST(shares_writes)
{
    struct replog_status before, after;
    struct machine m;

    machine_init(&m);
    machine_start(&m);
    replog_get_status(m.r, &before);
    commit(&m, 100);
    replog_get_status(m.r, &after);
    assert_int_equal(after.forced_writes - before.forced_writes, 1);
    assert_int_equal(after.appends - before.appends, 100);
    machine_stop(&m);
    machine_release(&m);
}

TEST(snapshot_and_rest)
{
    struct replog_status s;
    struct machine m;

    machine_init(&m);
    machine_start(&m);
    for (int i = 0; i < 200; i++)
        commit(&m, 5);
    replog_get_status(m.r, &s);
    assert_true(s.snapshots > 2);
    machine_stop(&m);
    for (uint64_t i = 0; i < 3; i++) {
        machine_start(&m);
        assert_int_equal(m.value, 1000 + i * 10);
        assert_int_equal(m.restores, 1);
        assert_true(m.restored > 500 && m.restored < 1000);
        assert_int_equal(m.restored + m.applied_here, m.value);
        commit(&m, 10);
        machine_stop(&m);
    }
    machine_release(&m);
}

TEST(disk_is_bounded)
{
    struct replog_status s;
    struct machine m;

    machine_init(&m);
    machine_start(&m);
    for (int i = 0; i < 300; i++) {
        commit(&m, 40);
        /* Another thread writes the snapshot, and the log shrinks only after that. Wait for it. */
        while (m.r->snapshotting && m.fatal == 0)
            uv_run(&m.loop, UV_RUN_ONCE);
        assert_int_equal(m.fatal, 0);
        replog_get_status(m.r, &s);
        /* The log stays within two snapshot intervals plus the spares, though the test writes 40 intervals. */
        assert_true(s.log_bytes <= 2 * SNAPSHOT + 6 * SEGMENT);
    }
    assert_true(s.snapshots > 20);
    assert_true((kit_count(m.dir, "log-") + kit_count(m.dir, "spare-")) * SEGMENT <=
                2 * SNAPSHOT + 6 * SEGMENT);
    assert_true(kit_count(m.dir, "snapshot-") <= 2);
    machine_stop(&m);
    machine_release(&m);
}

/* Each proposal's callback makes the next proposal, as in a busy coordinator. */
static struct machine *chained;

static void on_chain(void *arg, enum replog_result result, uint64_t index)
{
    on_end(arg, result, index);
    if (result == REPLOG_COMMITTED && chained->next <= 500)
        propose_one(chained, on_chain);
}

TEST(proposes_from_callback)
{
    struct machine m;

    machine_init(&m);
    machine_start(&m);
    chained = &m;
    m.goal = 500;
    for (int i = 0; i < 3; i++)
        propose_one(&m, on_chain);
    uv_run(&m.loop, UV_RUN_DEFAULT);
    assert_int_equal(m.committed, 500);
    machine_stop(&m);
    machine_release(&m);
}

/* Closing the log ends every pending proposal, and those reported as committed survive. */
TEST(every_proposal_ends)
{
    struct machine m;
    unsigned reported;

    machine_init(&m);
    for (int turns = 0; turns < 6; turns++) {
        machine_start(&m);
        propose(&m, 20);
        for (int i = 0; i < turns; i++)
            uv_run(&m.loop, UV_RUN_NOWAIT);
        propose(&m, 20);
        machine_stop(&m);
        assert_int_equal(m.committed + m.refused + m.unknown, 40);
        reported = (unsigned)m.value;
        machine_start(&m);
        assert_true(m.value >= reported);
        machine_stop(&m);
    }
    machine_release(&m);
}

static void close_in_callback_cb(void *arg, enum replog_result result, uint64_t index)
{
    struct machine *m = arg;

    on_end(arg, result, index);
    replog_close(m->r, on_closed, m);
}

TEST(close_in_callback)
{
    struct machine m;
    uint8_t *data;

    machine_init(&m);
    machine_start(&m);
    data = calloc(1, ENTRY);
    assert_non_null(data);
    data[0] = 1;
    replog_propose(m.r, data, ENTRY, close_in_callback_cb, &m);
    uv_run(&m.loop, UV_RUN_DEFAULT);
    assert_true(m.closed);
    assert_int_equal(m.committed, 1);
    machine_release(&m);
}

TEST(machine_refuses_entry)
{
    struct machine m;

    machine_init(&m);
    machine_start(&m);
    commit(&m, 3);
    m.refuse_apply = true;
    propose(&m, 5);
    uv_run(&m.loop, UV_RUN_DEFAULT);
    assert_int_equal(m.fatal, 1);
    assert_int_equal(m.error.code, TX_ECORRUPT);
    assert_non_null(strstr(m.error.msg, "does not like it"));
    assert_int_equal(m.committed, 3);
    machine_stop(&m);
    machine_release(&m);
}

TEST(disk_full)
{
    struct rlimit limit;
    struct machine m;

    signal(SIGXFSZ, SIG_IGN);
    machine_init(&m);
    machine_start(&m);
    commit(&m, 10);
    assert_int_equal(getrlimit(RLIMIT_FSIZE, &limit), 0);
    limit.rlim_cur = 7000;
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &limit), 0);
    for (int i = 0; i < 5 && m.fatal == 0; i++) {
        m.goal = m.value + 10;
        propose(&m, 10);
        uv_run(&m.loop, UV_RUN_DEFAULT);
    }
    limit.rlim_cur = RLIM_INFINITY;
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &limit), 0);
    assert_int_equal(m.fatal, 1);
    assert_int_equal(m.error.code, TX_EIO);
    assert_int_equal(m.committed, m.value);
    propose(&m, 1);
    machine_stop(&m);
    assert_int_equal(m.fatal, 1);
    m.goal = m.value;
    machine_start(&m);
    assert_true(m.value >= 10);
    machine_stop(&m);
    machine_release(&m);
}

/* kill -9 */

static int ack_pipe;

static void on_acked(void *arg, enum replog_result result, uint64_t index)
{
    struct machine *m = arg;

    (void)index;
    if (result == REPLOG_COMMITTED && write(ack_pipe, &m->value, sizeof m->value) != sizeof m->value)
        _exit(3);
}

static void on_tick(uv_timer_t *timer)
{
    struct machine *m = timer->data;

    for (int i = 0; i < 7; i++)
        propose_one(m, on_acked);
}

/* Runs in the child: proposes forever, and writes each committed value to `fd`. */
static int propose_until_killed(const char *dir, int fd)
{
    struct machine m = {.options = machine_options(dir)};
    uv_timer_t timer;

    ack_pipe = fd;
    if (uv_loop_init(&m.loop) != 0)
        return 2;
    machine_start(&m);
    uv_timer_init(&m.loop, &timer);
    timer.data = &m;
    uv_timer_start(&timer, on_tick, 0, 1);
    return uv_run(&m.loop, UV_RUN_DEFAULT);
}

/* `crash` is the child's ASSENT_CRASH, or NULL. */
static pid_t start_child(const char *dir, const char *crash, int *acks)
{
    char fd[16];
    int fds[2];
    pid_t pid;

    assert_int_equal(pipe(fds), 0);
    snprintf(fd, sizeof fd, "%d", fds[1]);
    pid = fork();
    assert_true(pid >= 0);
    if (pid == 0) {
        if (crash != NULL)
            setenv("ASSENT_CRASH", crash, 1);
        execl(program_invocation_name, program_invocation_name, "--propose", dir, fd, (char *)NULL);
        _exit(6);
    }
    close(fds[1]);
    *acks = fds[0];
    return pid;
}

/* Reads acknowledgements until one reaches `enough` or the pipe closes. Returns the last one. */
static uint64_t read_acks(int fd, uint64_t last, uint64_t enough)
{
    uint64_t value = 0;

    while (last < enough && read(fd, &value, sizeof value) == sizeof value)
        last = value;
    return last;
}

TEST(killed)
{
    uint64_t acked = 0;
    struct machine m;
    int acks, status;
    pid_t pid;

    machine_init(&m);
    for (uint64_t round = 0; round < 8; round++) {
        pid = start_child(m.dir, NULL, &acks);
        acked = read_acks(acks, acked, acked + 100 + 137 * round);
        kill(pid, SIGKILL);
        assert_int_equal(waitpid(pid, &status, 0), pid);
        assert_true(WIFSIGNALED(status));
        acked = read_acks(acks, acked, UINT64_MAX);
        close(acks);
        machine_start(&m);
        assert_true(m.value >= acked);
        acked = m.value;
        machine_stop(&m);
    }
    assert_true(acked > 4000);
    machine_release(&m);
}

/* Kills the node at each step of a write, a snapshot and a segment's recycling, both early and late. */
TEST(killed_at_crash_points)
{
    static const char *const points[] = {
        "coord.before_write=kill",
        "coord.before_write:40=kill",
        "coord.written=kill",
        "coord.written:40=kill",
        "coord.synced=kill",
        "coord.synced:40=kill",
        "coord.snapshot_written=kill",
        "coord.snapshot_written:3=kill",
        "coord.snapshot_renamed=kill",
        "coord.snapshot_renamed:3=kill",
        "coord.segment_recycled=kill",
        "coord.segment_recycled:2=kill",
        "coord.segment_recycled:5=kill",
        "coord.segment_recycled:6=kill",
    };
    uint64_t acked = 0;
    struct machine m;
    int acks, status;
    pid_t pid;

    machine_init(&m);
    for (size_t i = 0; i < sizeof points / sizeof points[0]; i++) {
        pid = start_child(m.dir, points[i], &acks);
        acked = read_acks(acks, acked, UINT64_MAX);
        assert_int_equal(waitpid(pid, &status, 0), pid);
        assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL);
        close(acks);
        machine_start(&m);
        assert_true(m.value >= acked);
        commit(&m, 10);
        acked = m.value;
        machine_stop(&m);
    }
    machine_release(&m);
}

static void note_ahead(void *arg, uint64_t index, const void *data, size_t len)
{
    uint64_t *seen = arg;

    (void)data;
    (void)len;
    *seen = *seen * 100 + index;
}

/*
 * While a leader's snapshot is being installed, there is a gap between the applied index and the log's start.
 */
TEST(looks_ahead_while_a_snapshot_is_installed)
{
    struct replog_entry entry = {.term = 2, .type = RAFT_COMMAND};
    static struct replog r;
    uint64_t seen = 0;

    log_cache_init(&r.log);
    r.applied = 3;
    assert_int_equal(log_cache_restart(&r.log, 20), 0);
    replog_each_ahead(&r, note_ahead, &seen);
    assert_int_equal(seen, 0);
    assert_int_equal(log_cache_add(&r.log, &entry), 0);
    assert_int_equal(log_cache_add(&r.log, &entry), 0);
    replog_each_ahead(&r, note_ahead, &seen);
    assert_int_equal(seen, 2021);
    log_cache_release(&r.log);
}

ON_START(start_program)
{
    log_init("test_replog", LOG_ERROR);
    if (argc == 4 && strcmp(argv[1], "--propose") == 0)
        exit(propose_until_killed(argv[2], atoi(argv[3])));
}
