/* test_spool: lines for a reader that keeps up, is slow, or hangs. */
#include <errno.h>
#include <semaphore.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/wait.h>

#include "libtx/shared/daemon/prometheus.h"
#include "libtx/shared/util/invariant.h"
#include "libtx/shared/util/log.h"
#include "libtx/shared/util/spool.h"
#include "tests/lib/mocks/log_pipe.h"
#include "tests/lib/test.h"

enum { PATIENCE_MS = 30000, LINE_BYTES = 1024 };

/* A spool with a scripted reader */

static struct spool *spool;
static sem_t resumed;
static atomic_uint n_begun, n_read, n_reported, pause_ms;

/* Hangs at the line "hang". */
static void on_line(void *arg, const char *line)
{
    (void)arg;
    n_begun++;
    if (strcmp(line, "hang") == 0)
        sem_wait(&resumed);
    (void)poll(NULL, 0, (int)pause_ms);
    n_read++;
}

static void on_dropped(void *arg, uint64_t n_lines)
{
    (void)arg;
    n_reported += (unsigned)n_lines;
}

FIXTURE(start_spool)
{
    n_begun = n_read = n_reported = pause_ms = 0;
    sem_init(&resumed, 0, 0);
    spool = spool_start(&(struct spool_ops){on_line, on_dropped, NULL});
    assert_non_null(spool);
}

FIXTURE(stop_spool)
{
    pause_ms = 0;
    assert_true(spool_stop(spool, PATIENCE_MS));
    spool_free(spool);
}

SUITE(.set_up = start_spool, .tear_down = stop_spool);

TEST(test_a_caller_waits_until_its_line_is_written_or_overdue)
{
    pause_ms = 10;
    spool_put(spool, "line", false);
    assert_true(spool_is_stalled(spool) || n_read == 1);
}

/* No single line takes as long as the allowance. */
TEST(test_a_slow_reader_falls_behind_and_loses_nothing)
{
    pause_ms = SPOOL_WAIT_MS / 2;
    for (int i = 0; i < 1000; i++)
        spool_put(spool, "line", true);
    UNTIL (spool_is_stalled(spool), PATIENCE_MS)
        usleep(1000);
    pause_ms = 0;
    assert_true(spool_drain(spool, PATIENCE_MS));
    assert_int_equal(n_read, 1000);
    assert_false(spool_is_stalled(spool));
}

TEST(test_memory_is_bounded_and_vital_lines_have_a_reserve)
{
    char line[LINE_BYTES] = "";

    memset(line, 'x', sizeof line - 1);
    spool_put(spool, "hang", false);
    UNTIL (n_begun == 1, PATIENCE_MS)
        usleep(1000);
    for (int i = 0; i < SPOOL_BYTES / LINE_BYTES + 3; i++)
        spool_put(spool, line, false);
    assert_int_equal(spool_count_dropped(spool), 3);
    for (int i = 0; i < SPOOL_RESERVE_BYTES / LINE_BYTES + 2; i++)
        spool_put(spool, line, true);
    sem_post(&resumed);
    assert_true(spool_drain(spool, PATIENCE_MS));
    assert_int_equal(n_reported, 5);
    assert_int_equal(n_read, 1 + (SPOOL_BYTES + SPOOL_RESERVE_BYTES) / LINE_BYTES);
}

TEST(test_a_stop_gives_up, .tear_down = no_fixture)
{
    spool_put(spool, "hang", false);
    assert_false(spool_stop(spool, 10));
    sem_post(&resumed);
    assert_true(spool_drain(spool, PATIENCE_MS));
}

/* A daemon's log */

static struct log_pipe output;
static int saved_stderr;

FIXTURE(stall_stderr)
{
    log_init("assent", LOG_INFO);
    saved_stderr = log_pipe_capture(&output);
    log_pipe_stall(&output);
}

FIXTURE(restore_stderr)
{
    log_pipe_restore(&output, saved_stderr);
}

SUITE(.set_up = stall_stderr, .tear_down = restore_stderr);

/* Returns the number of lines, of which the last 100 were dropped. */
static unsigned flood(void)
{
    unsigned n = 0;

    while (log_count_dropped() < 100)
        log_line(LOG_INFO, "flood", "n=%u", n++);
    return n;
}

/* The process that the next test starts. */
ON_START(crash_if_asked)
{
    if (argc != 2 || strcmp(argv[1], "--crash") != 0)
        return;
    prctl(PR_SET_DUMPABLE, 0);
    log_init("assent", LOG_INFO);
    (void)log_start(NULL);
    (void)flood();
    raise(SIGSTOP);
    invariant_abort("the condition", "main");
}

TEST(test_a_crash_writes_the_backlog_and_its_reason)
{
    pid_t child = fork();
    int status;

    if (child == 0)
        _exit(execl(program_invocation_name, program_invocation_name, "--crash", NULL));
    assert_int_equal(waitpid(child, &status, WUNTRACED), child);
    kill(child, SIGCONT);
    log_pipe_await(&output, "the condition");
    log_pipe_await(&output, "event=log_dropped");
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT);
}

TEST(test_each_line_arrives_in_order_or_is_counted)
{
    static const char metric[] = "\nassent_dropped_lines_total 100\n";
    unsigned n_logged, n_seen = 0, n;
    struct scrape s;
    char *rest;

    fcntl(STDERR_FILENO, F_SETFL, O_NONBLOCK); /* as another process on the same pipe may do */
    assert_int_equal(log_start(NULL), TX_OK);
    n_logged = flood();
    log_vital_line(LOG_INFO, "stopped", "last=true");
    scrape_begin(&s, "assent", 0);
    assert_non_null(memmem(s.text.data, s.text.len, metric, strlen(metric)));
    buf_release(&s.text);
    log_pipe_await(&output, "event=stopped");
    log_stop();
    log_pipe_read(&output);
    for (char *line = output.text;
         (rest = memchr(line, '\n', output.len - (size_t)(line - output.text))) != NULL; line = rest + 1) {
        *rest = '\0';
        if (sscanf(line, "%*s assent info event=flood n=%u", &n) == 1) {
            assert_int_equal(n, n_seen);
            n_seen++;
        } else if (sscanf(line, "%*s assent error event=log_dropped count=%u", &n) == 1) {
            n_seen += n;
        }
    }
    assert_int_equal(n_seen, n_logged);
}

#ifdef __GLIBC__ /* other libraries do not let a program assign to stderr */
/* A service may pass its standard error to syslog in this way. */
TEST(test_a_stream_without_a_descriptor_gets_the_lines)
{
    FILE *original = stderr;
    struct spool *own;
    char *text;
    size_t len;

    assert_int_equal(log_open_spool(&own, NULL), TX_OK);
    stderr = open_memstream(&text, &len);
    spool_put(own, "a line", false);
    assert_true(spool_stop(own, PATIENCE_MS));
    fclose(stderr);
    stderr = original;
    spool_free(own);
    assert_string_equal(text, "a line\n");
    free(text);
}
#endif
