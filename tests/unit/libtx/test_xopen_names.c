/* test_xopen_names: the header and the manual warn of every name that libtx.h shares with X/Open's tx.h (CAE
 * Specification C504, chapter 4). */
#include <ctype.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "tests/lib/test.h"

enum { FILE_LIMIT = 1 << 17 };

#define XOPEN_NAMES                                                                               \
    "tx_begin tx_close tx_commit tx_info tx_open tx_rollback tx_set_commit_return "               \
    "tx_set_transaction_control tx_set_transaction_timeout TX_H_VERSION TX_COMMIT_COMPLETED "     \
    "TX_COMMIT_DECISION_LOGGED TX_UNCHAINED TX_CHAINED TX_ACTIVE TX_TIMEOUT_ROLLBACK_ONLY "       \
    "TX_ROLLBACK_ONLY TX_NOT_SUPPORTED TX_OK TX_OUTSIDE TX_ROLLBACK TX_MIXED TX_HAZARD "          \
    "TX_PROTOCOL_ERROR TX_ERROR TX_FAIL TX_EINVAL TX_COMMITTED TX_NO_BEGIN TX_ROLLBACK_NO_BEGIN " \
    "TX_MIXED_NO_BEGIN TX_HAZARD_NO_BEGIN TX_COMMITTED_NO_BEGIN"

/* Reads the file into `text`, and returns the place where `start` first occurs. */
static char *read_from(const char *path, const char *start, char text[FILE_LIMIT])
{
    FILE *f = fopen(path, "r");

    assert_non_null(f);
    text[fread(text, 1, FILE_LIMIT - 1, f)] = '\0';
    fclose(f);
    assert_non_null(strstr(text, start));
    return strstr(text, start);
}

static bool is_in_name(char c)
{
    return isalnum((unsigned char)c) || c == '_';
}

static bool has_name(const char *text, const char *name)
{
    for (const char *p = text; (p = strstr(p + 1, name)) != NULL;)
        if (!is_in_name(p[-1]) && !is_in_name(p[strlen(name)]))
            return true;
    return false;
}

TEST(every_shared_name_is_documented)
{
    static char header[FILE_LIMIT], manual[FILE_LIMIT];
    char *paragraph = read_from("libtx/libtx.h", "X/Open", header), *code = strstr(header, "#ifndef");
    const char *standards = read_from("docs/reference/libtx.md", "## Standards", manual);
    char names[] = XOPEN_NAMES;

    *strstr(paragraph, "\n *\n") = '\0';
    for (const char *name = strtok(names, " "); name != NULL; name = strtok(NULL, " "))
        if (has_name(code, name) && !(has_name(paragraph, name) && has_name(standards, name)))
            fail_msg("tx.h defines %s too; say so in libtx.h and in libtx(3)", name);
}
