/* test_log: a log line stays one well-formed line, whatever its values contain (log.h). */
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "libtx/shared/util/log.h"
#include "tests/lib/test.h"

static char last[8192];

static void on_line(void *arg, const char *line)
{
    (void)arg;
    strcpy(last, line);
}

TEST(test_a_line_is_one_line)
{
    log_divert(on_line, NULL);
    log_line(LOG_WARN, "resource", "error=\"%s\"",
             "no such table\nLINE 1: a\r\n2026-11-27 event=forged \x1b[2J\x7f");
    log_divert(NULL, NULL);
    assert_non_null(
        strstr(last, " event=resource error=\"no such table LINE 1: a  2026-11-27 event=forged  [2J \""));
}

TEST(test_text_stays)
{
    log_divert(on_line, NULL);
    log_line(LOG_WARN, "resource", "error=\"%s\"", "«ä» – 😀");
    log_divert(NULL, NULL);
    assert_non_null(strstr(last, "error=\"«ä» – 😀\""));
}

/* How a string argument is escaped depends on its position in the format. */
TEST(test_no_text_forges_a_pair)
{
    static const char text[] = "C:\\ \"x\" event=forged";

    log_divert(on_line, NULL);
    log_line(LOG_WARN, "resource", "error=\"%s\" code=%d", text, -5);
    assert_non_null(strstr(last, " error=\"C:\\\\ 'x' event=forged\" code=-5"));
    log_line(LOG_WARN, "resource", "data_dir=%s name=%s error=\"why: %.3s\"", text, "bank_a", text);
    assert_non_null(strstr(last, " data_dir=\"C:\\\\ 'x' event=forged\" name=bank_a error=\"why: C:\\\\\""));
    log_line(LOG_WARN, "resource", "state=%s%s error=\"%s\"", "up", " left_out=5", "Ung\xfcltig, отк\xd0");
    assert_non_null(strstr(last, " state=up left_out=5 error=\"Ung?ltig, отк?\""));
    log_divert(NULL, NULL);
}

TEST(test_numbers)
{
    log_divert(on_line, NULL);
    log_line(LOG_INFO, "x", "a=%u b=%016" PRIx64 " c=%zu d=%llu e=%" PRIu64 " f=%" PRIu32 " g=%.*s h=100%%", 7U,
             (uint64_t)0xab, SIZE_MAX, ULLONG_MAX, UINT64_MAX, UINT32_MAX, 3, "abcdef");
    log_divert(NULL, NULL);
    assert_non_null(strstr(last, "event=x a=7 b=00000000000000ab c=18446744073709551615 d=18446744073709551615 "
                                 "e=18446744073709551615 f=4294967295 g=abc h=100%"));
}

/* A truncated value still ends with a whole character and a closing quote. */
TEST(test_a_long_line_ends)
{
    static char much[8192];

    log_divert(on_line, NULL);
    for (size_t shift = 0; shift < 4; shift++) {
        size_t n = shift;

        memset(much, 'a', shift);
        while (n + 4 < sizeof much)
            n += (size_t)sprintf(much + n, "😀");
        log_line(LOG_INFO, "x", "first=\"%s\" error=\"%s\" more=5", much, much);
        assert_string_equal(last + strlen(last) - strlen("😀…\""), "😀…\"");
    }
    log_divert(NULL, NULL);
}

/* Audit lines reach standard error even if the log level is LOG_ERROR. */
TEST(test_audit_is_always_written)
{
    char text[1024] = "";
    int ends[2], before = dup(STDERR_FILENO);

    assert_int_equal(log_level_parse("audit"), -1);
    assert_int_equal(pipe(ends), 0);
    dup2(ends[1], STDERR_FILENO);
    log_line(LOG_AUDIT, "audit", "too=early"); /* nothing is logged before log_init() */
    log_init("test", LOG_ERROR);
    log_line(LOG_WARN, "resource", "left=out");
    log_line(LOG_AUDIT, "audit", "name=ops");
    dup2(before, STDERR_FILENO);
    close(before);
    assert_true(read(ends[0], text, sizeof text - 1) > 0);
    close(ends[0]);
    close(ends[1]);
    assert_non_null(strstr(text, "Z test audit event=audit name=ops\n"));
    assert_null(strstr(text, "left=out"));
    assert_null(strstr(text, "too=early"));
}

TEST(test_a_share_of_lines)
{
    struct log_limiter s = {0};
    unsigned lines = 0;

    for (uint64_t ms = 5000; ms < 8000; ms++)
        lines += log_limiter_allows(&s, ms);
    assert_int_equal(lines, 15);
    assert_int_equal(s.left_out, 3000 - 15);
}
