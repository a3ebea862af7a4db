/* test_txadmin_script: which carriage returns of a script reach the server. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/txadmin/exec/script.h"
#include "tests/lib/test.h"

static int read_saved(const char *content, char **text, struct tx_error *e)
{
    FILE *f = tmpfile();
    char path[32];
    int rc;

    assert_non_null(f);
    fputs(content, f);
    rewind(f);
    snprintf(path, sizeof path, "/dev/fd/%d", fileno(f));
    rc = script_read(path, text, e);
    fclose(f);
    return rc;
}

TEST(keeps_only_the_carriage_returns_of_values)
{
    static const char *const cases[][2] = {
        {"a 'b\r\nc\rd', $$\r\n$$;\n", "a 'b\r\nc\rd', $$\r\n$$;\n"},
        {"a 'b\r\nc\r\r\n'; -- it's\r\n\r\n", "a 'b\nc\r\n'; -- it's\n\n"},
        {"DO $$\r\na\r\n$$;", "DO $$\na\n$$;\n"},
        {"a;\r\n'b\r\nc'", "a;\n'b\nc'\n"},
        {"a;\n'b\r\n';\r\n'c\r\n';\n\n", "a;\n'b\n';\n'c\r\n';\n\n"},
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct tx_error e;
        char *text = NULL;

        assert_int_equal(read_saved(cases[i][0], &text, &e), TX_OK);
        assert_string_equal(text, cases[i][1]);
        free(text);
    }
}

TEST(refuses_a_stray_carriage_return)
{
    struct tx_error e;
    char *text = NULL;

    assert_int_equal(read_saved("'\n';\n-- a\rb;\r", &text, &e), TX_EINVAL);
    assert_non_null(strstr(e.msg, ":3: a carriage return"));
    free(text);
}
