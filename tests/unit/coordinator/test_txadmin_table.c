/* test_txadmin_table: a table's columns line up on a terminal, whichever script its cells are in. */
#include <stdio.h>
#include <unistd.h>

#include "coordinator/txadmin/table.h"
#include "tests/lib/test.h"

static void print_into(struct table *t, char *text, size_t size)
{
    FILE *f = tmpfile();
    int out = dup(STDOUT_FILENO);

    assert_non_null(f);
    fflush(stdout);
    dup2(fileno(f), STDOUT_FILENO);
    table_print(t);
    fflush(stdout);
    dup2(out, STDOUT_FILENO);
    close(out);
    rewind(f);
    text[fread(text, 1, size - 1, f)] = '\0';
    fclose(f);
}

TEST(test_wide_and_combining_characters_are_aligned)
{
    static const char *const names[] = {"上海银行", "cafe\u0301", "касса"};
    struct table t;
    char text[256];

    table_init(&t, "NAME|>N");
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        table_add(&t, names[i]);
        table_add_number(&t, i);
    }
    print_into(&t, text, sizeof text);
    assert_string_equal(text, "NAME      N\n"
                              "上海银行  0\n"
                              "cafe\u0301      1\n"
                              "касса     2\n");
}
