/* test_lock_clause: which statements take locks, by the table that all languages share. */
#include "libtx/shared/db/lock_clause.h"
#include "tests/lib/test.h"

#include <stdio.h>
#include <string.h>

/* Decodes a JSON string in place. The table escapes only quotes and line feeds. */
static void unquote(char *text)
{
    for (const char *from = text + 1; *from != '"'; from++) {
        if (*from == '\\' && *++from == 'n')
            *text++ = '\n';
        else
            *text++ = *from;
    }
    *text = '\0';
}

TEST(agrees_with_the_shared_table)
{
    FILE *table = fopen("tests/e2e/drivers/locks.tsv", "r");
    char line[256], verdict[16], text[256];
    int checked = 0;

    assert_non_null(table);
    while (fgets(line, sizeof line, table) != NULL) {
        if (line[0] == '#')
            continue;
        assert_int_equal(sscanf(line, "%*s %15s %255[^\n]", verdict, text), 2);
        unquote(text);
        if (lock_clause_is_in(text) != (strcmp(verdict, "locks") == 0))
            fail_msg("wrong answer for %s", line);
        checked++;
    }
    assert_int_equal(fclose(table), 0);
    assert_true(checked > 0);
}
