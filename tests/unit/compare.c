/* compare: see compare.h. */
#include "tests/unit/compare.h"

#include <execinfo.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { FRAMES = 32, LINE = 512, MESSAGE = 8192 };

/* Appends that source line to the message, unless it is the call that runs all tests. */
static void add_source(char message[MESSAGE], const char *file, long line)
{
    char text[LINE] = "";
    FILE *f = fopen(file, "r");
    size_t used = strlen(message);

    for (long i = 0; f != NULL && i < line && fgets(text, sizeof text, f) != NULL; i++)
        ;
    if (f != NULL)
        fclose(f);
    text[strcspn(text, "\n")] = '\0';
    snprintf(message + used, MESSAGE - used, "\ncalled from %s:%ld: %s", file, line, text + strspn(text, " "));
}

/* Starts addr2line on the current stack. With -i it also lists inlined functions. */
static FILE *ask_for_lines(void)
{
    extern const char __executable_start;
    char command[64 + FRAMES * 20];
    void *frames[FRAMES];
    int n = backtrace(frames, FRAMES);
    size_t used = (size_t)snprintf(command, sizeof command, "addr2line -i -e /proc/%d/exe", (int)getpid());

    for (int i = 0; i < n; i++)
        used += (size_t)snprintf(command + used, sizeof command - used, " %#tx",
                                 (char *)frames[i] - 1 - &__executable_start);
    snprintf(command + used, sizeof command - used, " 2>/dev/null");
    return popen(command, "r");
}

/* Appends the lines of the tests that led to the failed assertion. */
static void add_callers(char message[MESSAGE])
{
    FILE *lines = ask_for_lines();
    char text[LINE], *file, *colon;
    bool reached = false;

    while (lines != NULL && fgets(text, sizeof text, lines) != NULL) {
        file = strstr(text, "tests/unit/");
        colon = file == NULL ? NULL : strchr(file, ':');
        if (colon == NULL)
            continue;
        *colon = '\0';
        if (reached && strcmp(file, "tests/unit/countdown.c") != 0)
            add_source(message, file, strtol(colon + 1, NULL, 10));
        reached = reached || strcmp(file, "tests/unit/compare.c") != 0;
    }
    if (lines != NULL)
        pclose(lines);
}

/* Passes the message as the text of a false condition, so cmocka prints it as it prints its own. */
static void fail_with(char message[MESSAGE], const struct compare_where *where)
{
    add_callers(message);
    _assert_true(false, message, where->file, where->line);
}

/* cmocka converts values to unsigned, so a very large value is printed as a negative one. */
static void put_number(char out[32], LargestIntegralType value)
{
    if (value > UINT64_MAX - UINT32_MAX)
        snprintf(out, 32, "%" PRId64, (int64_t)value);
    else
        snprintf(out, 32, "%" PRIu64, (uint64_t)value);
}

void compare_int(LargestIntegralType actual, LargestIntegralType expected, struct compare_where where)
{
    char message[MESSAGE], is[32], should[32];

    if (actual == expected)
        return;
    put_number(is, actual);
    put_number(should, expected);
    if (strcmp(where.expected, should) == 0)
        snprintf(message, sizeof message, "%s is %s, expected %s", where.actual, is, should);
    else
        snprintf(message, sizeof message, "%s is %s, expected %s, which is %s", where.actual, is,
                 where.expected, should);
    fail_with(message, &where);
}

/* Returns the offset of the first line that differs. */
static size_t differing_line(const char *a, const char *b)
{
    size_t line = 0;

    for (size_t i = 0; a[i] == b[i] && a[i] != '\0'; i++)
        if (a[i] == '\n')
            line = i + 1;
    return line;
}

/* Prints only the first line that differs, because cmocka would cut off a long text. */
void compare_text(const char *actual, const char *expected, struct compare_where where)
{
    const char *is = actual == NULL ? "(null)" : actual, *should = expected == NULL ? "(null)" : expected;
    size_t line = differing_line(is, should);
    char message[MESSAGE];

    if (actual != NULL && expected != NULL && strcmp(actual, expected) == 0)
        return;
    is += line;
    should += line;
    snprintf(message, sizeof message, "%s is %s\"%.*s\"\nexpected %s\"%.*s\"%s%.200s", where.actual,
             line > 0 ? "… " : "", (int)strcspn(is, "\n"), is, line > 0 ? "… " : "", (int)strcspn(should, "\n"),
             should, *where.expected == '"' ? "" : ", which is ", *where.expected == '"' ? "" : where.expected);
    fail_with(message, &where);
}

void compare_true(bool holds, struct compare_where where)
{
    char message[MESSAGE];

    if (holds)
        return;
    snprintf(message, sizeof message, "%s, expected %s", where.actual, where.expected);
    fail_with(message, &where);
}
