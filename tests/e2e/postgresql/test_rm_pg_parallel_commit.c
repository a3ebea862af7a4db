/* test_rm_pg_parallel_commit: how the PostgreSQL resource manager resolves a branch of a staged transaction,
 * against a real server. Before it reports "not prepared", it must end the application's session, which could
 * still prepare the branch. It must end no other session. */
#include <signal.h>
#include <string.h>
#include <sys/ptrace.h>
#include <sys/syscall.h>
#include <sys/wait.h>

#include <linux/ptrace.h>

#include "libtx/shared/db/postgresql.h"
#include "participant/postgresql/driver.h"
#include "tests/lib/kits/kit.h"

enum { TURNS_MS = 30000, ASKED = 3, ACCOUNTS = 100 };

/* A resource manager that is connected under one database role. */
struct agent_of {
    struct rm *rm;
    bool up, closed;
};

static struct world *world;
static struct world_server *bank;
static uv_loop_t loop;
static struct agent_of agent, member, stranger, guessed_at;
static struct {
    bool came;
    enum rm_outcome outcome;
    char text[TEXT_LIMIT + 1], evidence[EVIDENCE_LIMIT + 1];
} seen;

static void turn_until(const bool *flag)
{
    uint64_t end = world_now_ms() + TURNS_MS;

    while (!*flag && world_now_ms() < end)
        uv_run(&loop, UV_RUN_ONCE);
    assert_true(*flag);
}

/* the resource manager */

static void status(void *arg, bool up, const char *error)
{
    struct agent_of *a = arg;

    (void)error;
    a->up = up;
}

static void closed(void *arg)
{
    struct agent_of *a = arg;

    a->closed = true;
}

static void answered(void *arg, const struct rm_answer *a)
{
    (void)arg;
    seen.outcome = a->outcome;
    snprintf(seen.text, sizeof seen.text, "%s", a->text == NULL ? "" : a->text);
    snprintf(seen.evidence, sizeof seen.evidence, "%s", a->evidence == NULL ? "" : a->evidence);
    seen.came = true;
}

static enum rm_outcome resolve_by(struct agent_of *a, const char *gid, const char *backend)
{
    seen.came = false;
    rm_find("postgresql")
        ->find_prepared(a->rm, &(struct rm_find_request){.gid = gid, .backend = backend}, answered, NULL);
    turn_until(&seen.came);
    return seen.outcome;
}

static enum rm_outcome resolve(const char *gid, const char *backend)
{
    return resolve_by(&agent, gid, backend);
}

/* Asserts that the outcome stays unknown while the branch's session still exists. */
static void assert_not_resolved(const char *gid, const char *backend)
{
    for (int i = 0; i < ASKED; i++) {
        assert_int_equal(resolve(gid, backend), RM_UNKNOWN);
        assert_non_null(strstr(seen.text, "was told to end"));
    }
}

static enum rm_outcome resolve_in_the_end(const char *gid, const char *backend)
{
    uint64_t end = world_now_ms() + TURNS_MS;
    enum rm_outcome outcome;

    while ((outcome = resolve(gid, backend)) == RM_UNKNOWN && world_now_ms() < end)
        world_sleep_ms(10);
    return outcome;
}

/* the application */

struct session {
    PGconn *pg;
    struct pg_backend backend;
    char text[PG_BACKEND_SIZE];
};

static void exec(PGconn *pg, const char *sql)
{
    PGresult *r = PQexec(pg, sql);

    if (PQresultStatus(r) != PGRES_COMMAND_OK)
        fail_msg("%s: %s", sql, PQerrorMessage(pg));
    PQclear(r);
}

/* Opens an application session, reads its backend's identity, and begins a transaction with a write. */
static struct session session_of(const char *user)
{
    static int account; /* one account per session, so that none waits for a lock */
    struct session s = {.pg = world_server_connect(bank, user)};
    char sql[96];
    PGresult *r = PQexec(s.pg, "SELECT " PG_BACKEND_COLUMN);

    assert_int_equal(PQntuples(r), 1);
    snprintf(s.text, sizeof s.text, "%s", PQgetvalue(r, 0, 0));
    PQclear(r);
    assert_true(pg_backend_parse(s.text, &s.backend));
    assert_int_equal(s.backend.pid, PQbackendPID(s.pg));
    exec(s.pg, "BEGIN");
    snprintf(sql, sizeof sql, "UPDATE accounts SET balance = balance + 1 WHERE id = %d", ++account);
    exec(s.pg, sql);
    return s;
}

static bool is_alive(const struct session *s)
{
    return world_sql_number(bank, "SELECT count(*) FROM pg_stat_activity WHERE pid = %d", s->backend.pid) == 1;
}

static void prepare(struct session *s, const char *gid)
{
    char sql[128];

    snprintf(sql, sizeof sql, "PREPARE TRANSACTION '%s'", gid);
    exec(s->pg, sql);
}

static void send_prepare(struct session *s, const char *gid)
{
    char sql[128];

    snprintf(sql, sizeof sql, "PREPARE TRANSACTION '%s'", gid);
    assert_int_equal(PQsendQuery(s->pg, sql), 1);
    assert_int_equal(PQflush(s->pg), 0);
}

static bool can_prepare(struct session *s, const char *gid)
{
    char sql[128];
    PGresult *r;
    bool ok;

    snprintf(sql, sizeof sql, "PREPARE TRANSACTION '%s'", gid);
    r = PQexec(s->pg, sql);
    ok = rm_pg_is_tag(r, "PREPARE TRANSACTION");
    PQclear(r);
    return ok;
}

static bool is_prepared(const char *gid)
{
    return world_sql_number(bank, "SELECT count(*) FROM pg_prepared_xacts WHERE gid = '%s'", gid) == 1;
}

FIXTURE(close_all)
{
    struct agent_of *all[] = {&agent, &member, &stranger, &guessed_at};

    for (size_t i = 0; i < sizeof all / sizeof *all; i++) {
        rm_find("postgresql")->close(all[i]->rm, closed, all[i]);
        turn_until(&all[i]->closed);
    }
    uv_run(&loop, UV_RUN_DEFAULT);
    uv_loop_close(&loop);
}

/* tests */

TEST(test_what_is_prepared_ends_nobody)
{
    struct session s = session_of("app");
    struct pg_xid_info evidence;

    prepare(&s, "prepared");
    exec(s.pg, "BEGIN");
    assert_int_equal(resolve("prepared", s.text), RM_DONE);
    assert_true(pg_xid_info_parse(seen.evidence, &evidence));
    assert_true(is_alive(&s));
    exec(s.pg, "ROLLBACK");
    /* A prepared branch is resolved even if no session is named. */
    assert_int_equal(resolve("prepared", ""), RM_DONE);
    exec(s.pg, "ROLLBACK PREPARED 'prepared'");
    PQfinish(s.pg);
}

TEST(test_a_session_at_work_is_ended)
{
    struct session s = session_of("app"), other = session_of("app");

    assert_int_equal(resolve("at-work", s.text), RM_NOT_FOUND);
    assert_false(is_alive(&s));
    assert_true(is_alive(&other));
    assert_false(can_prepare(&s, "at-work"));
    assert_false(is_prepared("at-work"));
    PQfinish(s.pg);
    PQfinish(other.pg);
}

TEST(test_a_session_that_is_gone_needs_no_end)
{
    struct session s = session_of("app");

    PQfinish(s.pg);
    while (is_alive(&s))
        world_sleep_ms(5);
    assert_int_equal(resolve_by(&stranger, "gone", s.text), RM_NOT_FOUND);
}

/* A session outside a transaction can no longer prepare the branch, so it need not be ended. */
TEST(test_an_idle_session_is_left_alone)
{
    struct session s = session_of("app");

    exec(s.pg, "ROLLBACK");
    assert_int_equal(resolve("idle", s.text), RM_NOT_FOUND);
    assert_true(is_alive(&s));
    assert_int_equal(resolve_by(&member, "idle", s.text), RM_NOT_FOUND);
    assert_true(is_alive(&s));
    exec(s.pg, "BEGIN"); /* a session that is idle in a transaction must be ended */
    assert_int_equal(resolve("idle", s.text), RM_NOT_FOUND);
    assert_false(is_alive(&s));
    PQfinish(s.pg);
}

/* With track_activities off the session's state is hidden, so it may be in a transaction. */
TEST(test_a_session_that_is_not_tracked_is_ended)
{
    struct session s;

    world_sql(bank, "ALTER ROLE app SET track_activities = off");
    s = session_of("app");
    world_sql(bank, "ALTER ROLE app RESET track_activities");
    assert_int_equal(resolve("untracked", s.text), RM_NOT_FOUND);
    assert_false(is_alive(&s));
    PQfinish(s.pg);
}

/* Pids are reused. A backend with the same pid but another start time is a different session. */
TEST(test_who_has_the_pid_now_is_left_alone)
{
    struct session s = session_of("app");
    char other[PG_BACKEND_SIZE];

    for (int d = -1; d <= 1; d += 2) {
        pg_backend_format(&(struct pg_backend){s.backend.pid, s.backend.start + d}, other);
        assert_int_equal(resolve("reused", other), RM_NOT_FOUND);
        assert_true(is_alive(&s));
    }
    assert_true(can_prepare(&s, "reused"));
    exec(s.pg, "ROLLBACK PREPARED 'reused'");
    PQfinish(s.pg);
}

/* forged backend identities */

static void assert_reported(const char *part)
{
    if (strstr(seen.text, part) == NULL)
        fail_msg("\"%s\" is not in \"%s\"", part, seen.text);
}

static struct session session_where(const char *condition)
{
    struct session s = {.backend.pid = (int32_t)world_sql_number(
                            bank, "SELECT pid FROM pg_stat_activity WHERE %s LIMIT 1", condition)};

    s.backend.start = world_sql_number(bank, "SELECT %s FROM pg_stat_activity WHERE pid = %d", PG_BACKEND_START,
                                       s.backend.pid);
    pg_backend_format(&s.backend, s.text);
    return s;
}

/* These backends cannot hold an application's branch of this resource, so even a correct identity does not end
 * them. */
TEST(test_only_clients_of_this_database_are_ended)
{
    static const char *const others[] = {"backend_type = 'walwriter'", "backend_type = 'checkpointer'",
                                         "usename = 'assent_agent'", "datname = 'elsewhere'"};
    char conninfo[WORLD_PATH_SIZE], elsewhere[WORLD_PATH_SIZE + 32];
    PGconn *pg;

    world_sql(bank, "CREATE DATABASE elsewhere");
    snprintf(elsewhere, sizeof elsewhere, "%s dbname=elsewhere", world_server_conninfo(bank, "app", conninfo));
    pg = PQconnectdb(elsewhere);
    exec(pg, "BEGIN");
    for (size_t i = 0; i < sizeof others / sizeof *others; i++) {
        struct session other = session_where(others[i]);

        assert_int_equal(resolve("others", other.text), RM_FAILED);
        assert_reported("is not ended");
        assert_true(is_alive(&other));
    }
    PQfinish(pg);
}

/* Any user can see a session's pid and roughly when it started, and could guess the exact time. Guesses are
 * limited. */
TEST(test_a_stranger_cannot_name_anothers_session)
{
    enum { TRIES = 20, WINDOW = 40 };
    struct session victim = session_of("app");
    char text[PG_BACKEND_SIZE];

    for (int i = 0; i <= WINDOW; i++) {
        pg_backend_format(&(struct pg_backend){victim.backend.pid, victim.backend.start - WINDOW + i}, text);
        resolve_by(&guessed_at, "guessed", text);
        assert_int_equal(seen.outcome, i < TRIES ? RM_NOT_FOUND : RM_UNKNOWN);
    }
    assert_true(is_alive(&victim));
    assert_reported("too many");
    assert_true(pg_rm_of(guessed_at.rm)->wrong_names.is_logged); /* the warning is logged only once */
    /* A minute later, requests are accepted again. */
    pg_rm_of(guessed_at.rm)->wrong_names.minute_ms -= 60000;
    assert_int_equal(resolve_by(&guessed_at, "guessed", victim.text), RM_NOT_FOUND);
    assert_false(is_alive(&victim));
    PQfinish(victim.pg);
}

static pid_t stopped; /* must always be resumed, or the server could not shut down */

FIXTURE(let_go)
{
    if (stopped != 0) {
        ptrace(PTRACE_DETACH, stopped, NULL, NULL);
        kill(stopped, SIGCONT);
    }
    stopped = 0;
}

/* The backend is suspended before it reads PREPARE. It may or may not prepare the branch when it resumes. */
TEST(test_a_stopped_session_is_waited_for, .tear_down = let_go)
{
    struct session s = session_of("app");
    enum rm_outcome outcome;

    stopped = s.backend.pid;
    kill(stopped, SIGSTOP);
    send_prepare(&s, "stopped");
    assert_not_resolved("stopped", s.text);
    let_go(NULL);
    outcome = resolve_in_the_end("stopped", s.text);
    assert_int_equal(outcome, is_prepared("stopped") ? RM_DONE : RM_NOT_FOUND);
    if (outcome == RM_DONE)
        world_sql(bank, "ROLLBACK PREPARED 'stopped'");
    PQfinish(s.pg);
}

/* Holding a backend with ptrace */

static void hold(pid_t pid)
{
    int how;

    assert_int_equal(ptrace(PTRACE_SEIZE, pid, NULL, (void *)(intptr_t)PTRACE_O_TRACESYSGOOD), 0);
    assert_int_equal(ptrace(PTRACE_INTERRUPT, pid, NULL, NULL), 0);
    assert_int_equal(waitpid(pid, &how, __WALL), pid);
}

/* Lets the traced backend run until it is about to write or sync the WAL. */
static void hold_at_write(pid_t pid)
{
    struct ptrace_syscall_info info = {0};
    int how;

    for (;;) {
        assert_int_equal(ptrace(PTRACE_SYSCALL, pid, NULL, NULL), 0);
        assert_int_equal(waitpid(pid, &how, __WALL), pid);
        if (!WIFSTOPPED(how))
            fail_msg("it ended");
        if (WSTOPSIG(how) != (SIGTRAP | 0x80))
            continue;
        assert_true(ptrace(PTRACE_GET_SYSCALL_INFO, pid, (void *)sizeof info, &info) > 0);
        if (info.op == PTRACE_SYSCALL_INFO_ENTRY &&
            (info.entry.nr == SYS_pwrite64 || info.entry.nr == SYS_fdatasync))
            return;
    }
}

/* The backend's PREPARE can no longer be interrupted, but is not yet visible in pg_prepared_xacts. */
TEST(test_a_session_inside_prepare_is_waited_for, .tear_down = let_go)
{
    struct session s = session_of("app");

    stopped = s.backend.pid;
    hold(stopped);
    send_prepare(&s, "inside");
    hold_at_write(stopped);
    assert_false(is_prepared("inside"));
    assert_not_resolved("inside", s.text);
    assert_false(is_prepared("inside"));
    let_go(NULL);
    assert_int_equal(resolve_in_the_end("inside", s.text), RM_DONE);
    assert_true(is_prepared("inside"));
    PQfinish(s.pg);
    world_sql(bank, "ROLLBACK PREPARED 'inside'");
}

/* rights */

TEST(test_without_rights_it_names_the_remedy)
{
    struct session s = session_of("app");

    assert_int_equal(resolve_by(&stranger, "rights", s.text), RM_FAILED);
    assert_reported("GRANT pg_signal_backend, pg_read_all_stats TO \"stranger\"");
    world_sql(bank, "GRANT pg_read_all_stats TO stranger"); /* can see the session, but not end it */
    assert_int_equal(resolve_by(&stranger, "rights", s.text), RM_FAILED);
    assert_reported("GRANT pg_signal_backend, pg_read_all_stats TO \"stranger\"");
    assert_true(is_alive(&s));
    world_sql(bank, "GRANT pg_signal_backend TO stranger");
    assert_int_equal(resolve_by(&stranger, "rights", s.text), RM_NOT_FOUND);
    assert_false(is_alive(&s));
    PQfinish(s.pg);
}

/* A member of the role app finishes app's branches by switching to that role. It ends app's sessions the same
 * way. */
TEST(test_a_member_ends_it_as_the_role)
{
    struct session s = session_of("app");

    assert_int_equal(resolve_by(&member, "member", s.text), RM_NOT_FOUND);
    assert_false(is_alive(&s));
    assert_int_equal(world_sql_number(bank, "SELECT count(*) FROM pg_stat_activity WHERE usename = 'member'"
                                            " AND query = 'RESET ROLE'"),
                     1);
    PQfinish(s.pg);
    s = session_of("app");
    assert_int_equal(resolve_by(&member, "member", s.text), RM_NOT_FOUND);
    PQfinish(s.pg);
}

TEST(test_a_superusers_session_is_not_ended)
{
    struct session s = session_of("postgres");

    assert_int_equal(resolve("superuser", s.text), RM_FAILED);
    assert_reported("a superuser's");
    assert_int_equal(resolve_by(&member, "superuser", s.text), RM_FAILED);
    assert_reported("a superuser's");
    assert_true(is_alive(&s));
    assert_true(can_prepare(&s, "superuser"));
    assert_int_equal(resolve("superuser", s.text), RM_DONE);
    exec(s.pg, "ROLLBACK PREPARED 'superuser'");
    PQfinish(s.pg);
}

TEST(test_nobody_is_named)
{
    static const char *const texts[] = {"", "xid=5", "pid=1 start=1; DROP TABLE accounts"};

    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
        assert_int_equal(resolve("nobody", texts[i]), RM_FAILED);
        assert_reported("no session is named");
    }
}

/* A backend's identity must not depend on the session's settings. */
TEST(test_a_name_is_the_same_in_any_session)
{
    static const char *const set[] = {"SET timezone = 'Asia/Kathmandu'", "SET datestyle = 'SQL, DMY'",
                                      "SET timezone = 'America/St_Johns'", "SET search_path = ''",
                                      "SET extra_float_digits = 0"};
    struct session s = session_of("app");

    for (size_t i = 0; i < sizeof set / sizeof *set; i++) {
        PGresult *r;

        exec(s.pg, set[i]);
        r = PQexec(s.pg, "SELECT " PG_BACKEND_COLUMN);
        assert_string_equal(PQgetvalue(r, 0, 0), s.text);
        PQclear(r);
    }
    assert_int_equal(resolve("named", s.text), RM_NOT_FOUND);
    assert_false(is_alive(&s));
    PQfinish(s.pg);
}

/* After SET ROLE a session may not see its own start time. Its identity must then be NULL, not a wrong one. */
TEST(test_a_session_that_may_not_see_itself_has_no_name)
{
    struct session s = session_of("postgres");
    PGresult *r;

    exec(s.pg, "SET ROLE app");
    r = PQexec(s.pg, "SELECT " PG_BACKEND_COLUMN);
    assert_int_equal(PQntuples(r), 1);
    assert_true(PQgetisnull(r, 0, 0));
    PQclear(r);
    PQfinish(s.pg);
}

/* set-up */

static void open_as(struct agent_of *a, const char *role)
{
    struct rm_options options = {.loop = &loop, .name = "bank", .connections = 4, .status = status, .arg = a};
    char conninfo[WORLD_PATH_SIZE];
    struct tx_error e;

    options.settings = world_server_conninfo(bank, role, conninfo);
    if (rm_find("postgresql")->open(&a->rm, &options, &e) != TX_OK)
        fail_msg("open: %s", e.msg);
    turn_until(&a->up);
}

FIXTURE(open_all)
{
    struct world_options options = {.name = "rm-pg-settle", .fail = kit_fail};

    world = world_new(&options);
    bank = world_server_new(world, "bank", NULL);
    world_accounts(bank, ACCOUNTS, 100);
    world_sql(bank, "CREATE ROLE stranger LOGIN; CREATE ROLE member LOGIN NOINHERIT; "
                    "GRANT app TO member");
    uv_loop_init(&loop);
    open_as(&agent, "assent_agent");
    open_as(&member, "member");
    open_as(&stranger, "stranger");
    open_as(&guessed_at, "assent_agent");
}

SUITE(.open = open_all, .close = close_all);
