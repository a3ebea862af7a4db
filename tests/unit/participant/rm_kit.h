/*
 * rm_kit: runs one of the agent's database drivers against a mock server (tests/lib/mocks/db_mock.h). The test
 * chooses each answer, sees each statement and moves the clock, so a pause of seconds takes no time.
 */
#ifndef ASSENT_TESTS_RM_KIT_H
#define ASSENT_TESTS_RM_KIT_H

#include <poll.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "participant/rm/pool.h"
#include "participant/rm/worker.h"
#include "tests/lib/assertions.h"
#include "tests/lib/mocks/db_mock.h"
#include "tests/unit/participant/rm_clock_kit.h"
#include "tests/unit/participant/rm_sql_kit.h"

/* The driver and its server */

enum { KIT_LOG = 8192, KIT_QUIET = 20 /* idle turns of the loop after which kit_settle() returns */ };

/* A kind of database. */
struct kit_kind {
    const char *name, *before, *behind; /* the settings are `before`, the directory, `behind` */
    struct db_mock *(*serve)(uv_loop_t *loop, const char *directory, db_mock_answer_cb answer, void *arg);
    /* Answers a statement that sets up a session. Returns NULL for any other statement. */
    const char *(*begin)(unsigned connection, const char *sql);
    const char *gid; /* of a branch */
};

static const struct rm_ops *kit_ops; /* the driver under test */

struct rm_kit {
    uv_loop_t loop;
    char dir[64];
    const struct kit_kind *kind;
    struct db_mock *server;
    struct rm *rm;
    struct tx_error e;
    bool closed, up, tried;
    unsigned reported;          /* calls of the status callback */
    char error[256];            /* why the resource is down */
    unsigned asked;             /* statements that the server has received */
    unsigned batch, most;       /* statements that came in one turn of the loop, and the most in any */
    const char *const *answers; /* to the statements after session set-up, in order; ends with NULL */
    /* If set, answers each statement instead of `answers`. */
    const char *(*answer)(const char *sql);
    const char *application_sql; /* the latest statement of the application, which the log shows whole */
    char log[KIT_LOG];           /* a line for each statement (rm_sql_kit.h), and the test's notes */
    char sql[DB_MOCK_INPUT];     /* the logged statements in full */
    char text[2 * TEXT_LIMIT];   /* the reason that was reported last */
    char cells[256];             /* the last rows; a long value appears as its length */
};

/* Answers to the question for the server's standbys. */
#define NO_STANDBY "(|NULL)"
#define SYNCHRONOUS "(s1|NULL)"

static const char *kit_pg_facts;   /* overrides the answer of kit_begin_pg(), unless NULL */
static bool kit_pg_scripts_levels; /* the test answers the statements that set the level of a commit */

/*
 * By default a session's pid is its connection's number. Its user is no superuser and can't read the timeline
 * history. The server is a primary with system id 71 and timeline 1, and commits wait for a standby.
 */
static inline const char *kit_begin_pg(unsigned connection, const char *sql)
{
    static char facts[128];

    if (strcmp(sql, "DEALLOCATE ALL") == 0)
        return "=DEALLOCATE ALL";
    if (strstr(sql, "'declare_never_promoted'") != NULL)
        return "(f)";
    if (strstr(sql, "SET synchronous_commit TO ") == sql && !kit_pg_scripts_levels)
        return "=SET";
    if (strstr(sql, "pg_control_system") == NULL)
        return NULL;
    if (kit_pg_facts != NULL)
        return kit_pg_facts;
    snprintf(facts, sizeof facts, "(%u|2024-01-01|agent|f|f|71|000000010000000000000001|f|f)", connection);
    return facts;
}

static const struct kit_kind kit_pg = {"postgresql", "host=",      " port=5432 user=agent dbname=bank",
                                       pg_mock_new,  kit_begin_pg, "g"};

/* User, time, whether the log and the binary log are forced, with their settings, and whether it is a Galera
 * node. */
static const char *kit_mariadb_facts = "agent|1000000|1|1|1|1|NULL";

/* Answers the statements that set up or reset a session, from SET autocommit to SHOW SESSION STATUS or USE. */
static inline const char *kit_begin_mariadb(unsigned connection, const char *sql)
{
    static const char *const answers[][2] = {
        {"SET autocommit = 1, NAMES", "=0"},
        {"Uptime", "(Uptime|5000)"},
        {"INSERT", "=0"},
        {"DELETE", "=0"},
        {"assent.receipt", "()"},
        {"INNODB_TRX", "()"},
        {"XA RECOVER", "()"},
        {"USE `bank`", "=0"},
        {"SHOW SESSION STATUS",
         "(Com_begin|0)(Com_commit|0)(Com_rollback|0)"
         "(Com_xa_end|0)(Com_xa_start|1)(Handler_delete|0)(Handler_update|0)(Handler_write|0)"},
    };
    static bool begins[64];
    static char facts[128];
    bool begun = begins[connection];

    if (strstr(sql, "replication_connection_configuration") != NULL ||
        strstr(sql, "CONCAT(@@read_only)") != NULL)
        return "(0|0)"; /* the server is no replica */
    begins[connection] = begun ? strncmp(sql, "SHOW SESSION STATUS", 19) != 0 && strncmp(sql, "USE ", 4) != 0
                               : strncmp(sql, answers[0][0], 25) == 0;
    if (!begun && !begins[connection])
        return NULL;
    for (size_t i = 0; i < sizeof answers / sizeof *answers; i++)
        if (strstr(sql, answers[i][0]) != NULL)
            return answers[i][1];
    snprintf(facts, sizeof facts, "(%u|%s)", connection, kit_mariadb_facts);
    return facts;
}

static const struct kit_kind kit_mariadb = {
    "mariadb",        "unix_socket=",    "/mariadb user=agent dbname=bank",
    mariadb_mock_new, kit_begin_mariadb, "assent-0000000000000001-2-3-0000000000000004-1"};

static inline void kit_log(struct rm_kit *k, const char *format, ...) __attribute__((format(printf, 2, 3)));
static inline void kit_log(struct rm_kit *k, const char *format, ...)
{
    size_t used = strlen(k->log);
    va_list args;

    va_start(args, format);
    vsnprintf(k->log + used, sizeof k->log - used, format, args);
    va_end(args);
}

static char kit_errors[4][8]; /* the server's most recent error codes */
static unsigned kit_error;    /* the next index in kit_errors */

/* Whether the SQL is printable and not empty, with balanced brackets and quotes. */
static inline bool kit_is_well_formed(const char *sql)
{
    bool quoted = false;
    int depth = 0;

    for (const char *p = sql; *p != '\0'; p++) {
        if (*p < ' ' || *p > '~')
            return false;
        quoted ^= *p == '\'';
        depth += quoted ? 0 : (*p == '(') - (*p == ')');
    }
    return *sql != '\0' && !quoted && depth == 0;
}

static inline const char *kit_answer(void *arg, unsigned connection, const char *sql, const char *values)
{
    struct rm_kit *k = arg;
    const char *begins = k->kind->begin(connection, sql), *answer;
    char line[256];

    k->asked++;
    k->batch++;
    k->most = k->batch > k->most ? k->batch : k->most;
    if (begins != NULL)
        return begins;
    if (k->application_sql != NULL && strcmp(sql, k->application_sql) == 0)
        snprintf(line, sizeof line, "%s", sql);
    else
        kit_describe_statement(sql, line, sizeof line);
    kit_log(k, "%s%s%s\n", line, *values == '\0' ? "" : " -- ", values);
    snprintf(k->sql + strlen(k->sql), sizeof k->sql - strlen(k->sql), "%s\n", sql);
    if (!kit_is_well_formed(sql))
        kit_log(k, "which is malformed\n");
    answer = k->answer != NULL ? k->answer(sql) : *k->answers == NULL ? "!XX000" : *k->answers++;
    if (strchr(answer, '!') != NULL)
        snprintf(kit_errors[kit_error++ % 4], sizeof *kit_errors, "%s", strchr(answer, '!') + 1);
    return answer;
}

/* Classifies a reason for the log, by whether it has the server's message and error code. */
static inline const char *kit_why(const char *text)
{
    if (text == NULL)
        return "";
    if (*text == '\0')
        return ", without a reason";
    if (strstr(text, "as the test says") == NULL)
        return ", why";
    for (int i = 0; i < 4; i++)
        if (*kit_errors[i] != '\0' && strstr(text, kit_errors[i]) != NULL)
            return ", as the server says";
    return ", without the error";
}

static inline void kit_keep_text(struct rm_kit *k, const char *text)
{
    if (text != NULL)
        snprintf(k->text, sizeof k->text, "%s", text);
}

/* Asserts that `text` contains `part`. */
#define kit_assert_has(text, part) assert_string_equal(strstr(text, part) != NULL ? (part) : (text), part)

/* Sets the answers to the next statements, and clears the log. */
#define kit_script(k, ...) kit_set_answers(k, (const char *const[]){__VA_ARGS__, NULL})
static inline void kit_set_answers(struct rm_kit *k, const char *const *answers)
{
    static const char *copy[32];

    for (int i = 0; i == 0 || answers[i - 1] != NULL; i++)
        copy[i] = answers[i];
    k->answers = copy;
    k->answer = NULL;
    k->log[0] = k->sql[0] = '\0';
}

/* Logs the driver's answer: the outcome, the evidence, and whether there is a reason. */
static inline void kit_answered(void *arg, const struct rm_answer *a)
{
    static const char *const names[] = {"DONE",      "READ_ONLY",        "REFUSED",
                                        "NOT_FOUND", "HEURISTIC_COMMIT", "HEURISTIC_ROLLBACK",
                                        "HAZARD",    "UNKNOWN",          "FAILED"};

    kit_keep_text(arg, a->text);
    kit_log(arg, "%s%s%s%s\n", names[a->outcome], a->evidence == NULL ? "" : " ",
            a->evidence == NULL ? "" : a->evidence, kit_why(a->text));
}

/* Copies the column names and the values to `cells`, and checks that no bytes follow them. */
static inline void kit_take_cells(struct rm_kit *k, const struct wire_rows *rows)
{
    size_t cells = rows->n_columns == 0 ? 0 : (size_t)rows->n_columns * (1 + rows->n_rows);
    struct cur c;

    cur_init(&c, rows->cells, rows->cells_len);
    for (k->cells[0] = '\0'; cells > 0; cells--) {
        const char *value = cur_str(&c, ROWS_LIMIT);
        size_t used = strlen(k->cells);

        if (value != NULL && strlen(value) > 16)
            snprintf(k->cells + used, sizeof k->cells - used, "*%zu ", strspn(value, "x"));
        else
            snprintf(k->cells + used, sizeof k->cells - used, "%s ", value == NULL ? "NULL" : value);
    }
    assert_true(cur_done(&c));
}

/* Logs a statement's result: an error or the row counts, and whether the branch is lost. */
static inline void kit_rows(void *arg, const struct wire_rows *rows, bool lost)
{
    if (rows->code == TX_OK)
        kit_take_cells(arg, rows);
    kit_keep_text(arg, rows->text);
    if (rows->code != TX_OK)
        kit_log(arg, "error %d%s%s\n", rows->code, kit_why(rows->text), lost ? ", lost" : "");
    else if (rows->n_rows == 0 && rows->n_columns > 0)
        kit_log(arg, "no rows of %u columns\n", (unsigned)rows->n_columns);
    else
        kit_log(arg, "rows %u, changed %u%s\n", (unsigned)rows->n_rows, (unsigned)rows->affected,
                lost ? ", lost" : "");
}

static inline void kit_lost(void *arg, const char *why)
{
    kit_log(arg, "lost%s\n", why == NULL ? "" : ", why");
}

/* The operations on a prepared branch. */
enum kit_asked { COMMIT, ROLLBACK, COMMIT_APPLICATIONS, LOOK, RESOLVE_STAGED, STATUS };

struct kit_question {
    enum kit_asked asked;
    const char *evidence; /* RESOLVE_STAGED: the session */
    const char *answers[20];
    const char *expected; /* the statements that are sent, and the outcome */
};

static inline void kit_ask(struct rm_kit *k, const struct kit_question *q)
{
    const struct rm_prepared finish = {
        .gid = k->kind->gid, .evidence = q->evidence, .by_application = q->asked == COMMIT_APPLICATIONS};
    const struct rm_find_request look = {.gid = k->kind->gid,
                                         .backend = q->asked != RESOLVE_STAGED ? NULL
                                                    : q->evidence == NULL      ? ""
                                                                               : q->evidence};

    if (q->asked == COMMIT || q->asked == COMMIT_APPLICATIONS)
        kit_ops->commit(k->rm, &finish, kit_answered, k);
    else if (q->asked == ROLLBACK)
        kit_ops->rollback(k->rm, &finish, kit_answered, k);
    else if (q->asked == STATUS)
        kit_ops->status(k->rm, q->evidence, kit_answered, k);
    else
        kit_ops->find_prepared(k->rm, &look, kit_answered, k);
}

static inline struct rm_branch *kit_work(struct rm_kit *k)
{
    return kit_ops->begin(k->rm, k->kind->gid, kit_lost, k);
}

static inline int kit_exec(struct rm_kit *k, struct rm_branch *w, const char *sql, bool last)
{
    k->application_sql = sql;
    return kit_ops->exec(w, &(struct rm_statement){.text = sql, .last = last}, kit_rows, k, &k->e);
}

static inline void kit_status(void *arg, bool up, const char *error)
{
    struct rm_kit *k = arg;

    snprintf(k->error, sizeof k->error, "%s", error == NULL ? "" : error);
    k->reported++;
    k->up = up;
}

static atomic_uint kit_n_hung; /* worker threads that the test keeps blocked */

/* Runs the loop until it and its worker threads are idle. The clock stands still. */
static inline void kit_settle(struct rm_kit *k)
{
    for (int quiet = 0; quiet < KIT_QUIET; quiet++) {
        uint64_t progress = db_mock_progress(k->server);
        unsigned asked = k->asked;
        bool was_busy = rm_worker_count_busy() > kit_n_hung;

        k->batch = 0;
        uv_run(&k->loop, UV_RUN_NOWAIT);
        if (rm_worker_count_busy() > kit_n_hung)
            (void)poll(&(struct pollfd){.fd = uv_backend_fd(&k->loop), .events = POLLIN}, 1, 1);
        if (was_busy || progress != db_mock_progress(k->server))
            quiet = 0;
        while (kit_fire() || asked != k->asked) {
            asked = k->asked;
            quiet = 0;
        }
    }
}

/* Advances the clock by `ms`, stopping at each timer. */
static inline void kit_pass(struct rm_kit *k, uint64_t ms)
{
    for (uint64_t end = kit_clock.now + ms; kit_clock.now < end; kit_settle(k))
        kit_advance(end);
}

/* Starts the server without opening the driver. */
static inline void kit_serve(struct rm_kit *k, const struct kit_kind *kind, const char *const *answers)
{
    static const char *const none[] = {NULL};

    memset(kit_clock.timers, 0, sizeof kit_clock.timers);
    *k = (struct rm_kit){.kind = kind, .answers = answers == NULL ? none : answers};
    strcpy(k->dir, "/tmp/assent-rm-XXXXXX");
    assert_non_null(mkdtemp(k->dir));
    uv_loop_init(&k->loop);
    k->server = kind->serve(&k->loop, k->dir, kit_answer, k);
    kit_ops = rm_find(kind->name);
}

/* Opens the driver. If `settings` is NULL, it connects to the server's local socket. */
static inline int kit_open(struct rm_kit *k, const char *settings, unsigned connections)
{
    char local[256];
    const struct rm_options options = {.loop = &k->loop,
                                       .name = "bank",
                                       .settings = settings == NULL ? local : settings,
                                       .connections = connections,
                                       .status = kit_status,
                                       .arg = k};

    snprintf(local, sizeof local, "%s%s%s", k->kind->before, k->dir, k->kind->behind);
    return kit_ops->open(&k->rm, &options, &k->e);
}

static inline void kit_begin(struct rm_kit *k, const struct kit_kind *kind, unsigned connections,
                             const char *const *answers)
{
    kit_serve(k, kind, answers);
    assert_int_equal(kit_open(k, NULL, connections), TX_OK);
    kit_settle(k);
}

static inline void kit_closed(void *arg)
{
    struct rm_kit *k = arg;

    k->closed = true;
}

/* Checks that only open branches still hold a connection, then closes the driver and the server. */
static inline void kit_end(struct rm_kit *k)
{
    const struct rm_pool *pool = (const struct rm_pool *)k->rm;
    unsigned taken = 0;

    for (const struct rm_conn *c = pool->conns; c != NULL; c = c->next)
        taken += c->state != RM_CONN_IDLE;
    assert_int_equal(taken, pool->n_in_branch);
    kit_ops->close(k->rm, kit_closed, k);
    kit_pass(k, 100);
    assert_true(k->closed);
    db_mock_free(k->server);
    uv_run(&k->loop, UV_RUN_DEFAULT);
    assert_int_equal(uv_loop_close(&k->loop), 0);
    assert_int_equal(rmdir(k->dir), 0);
}

/* Like kit_assert_question(), but looks for `expected` in the reason or in the full statements. */
static inline void kit_assert_detail(const struct kit_kind *kind, const struct kit_question *q)
{
    struct rm_kit k;

    kit_begin(&k, kind, 4, q->answers);
    kit_ask(&k, q);
    kit_settle(&k);
    if (strstr(k.text, q->expected) == NULL)
        kit_assert_has(k.sql, q->expected);
    kit_end(&k);
}

static inline void kit_assert_question(const struct kit_kind *kind, const struct kit_question *q)
{
    struct rm_kit k;

    kit_begin(&k, kind, 4, q->answers);
    assert_true(k.up);
    kit_ask(&k, q);
    kit_settle(&k);
    assert_string_equal(k.log, q->expected);
    kit_end(&k);
}

#endif
