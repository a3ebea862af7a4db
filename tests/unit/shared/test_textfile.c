/* test_textfile: files as editors save them, and the lines of settings in them (textfile.h, conf_line.h). */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "libtx/shared/util/conf_line.h"
#include "libtx/shared/util/textfile.h"
#include "tests/lib/test.h"

/* Appends "number:line;" to what `arg` points to. */
static int note_line(void *arg, char *line, unsigned number, struct tx_error *e)
{
    char *seen = arg;

    if (strcmp(line, "bad") == 0)
        return err_set(e, TX_EINVAL, "refused");
    sprintf(seen + strlen(seen), "%u:%s;", number, line);
    return TX_OK;
}

static int read_bytes(const void *bytes, size_t n, char *seen, struct tx_error *e)
{
    FILE *f = fmemopen((void *)(uintptr_t)bytes, n, "r");
    int rc;

    assert_non_null(f);
    *seen = '\0';
    rc = textfile_each_line(f, "file", note_line, seen, e);
    fclose(f);
    return rc;
}

TEST(test_lines_end_in_every_way)
{
    static const char *const files[] = {"one\n\n two", "one\r\n\r\n two\r\n", "one\n\n two\r\n",
                                        "\xEF\xBB\xBFone\n\n two\n"};
    char seen[256];

    for (size_t i = 0; i < sizeof files / sizeof *files; i++) {
        assert_int_equal(read_bytes(files[i], strlen(files[i]), seen, NULL), TX_OK);
        assert_string_equal(seen, "1:one;2:;3: two;");
    }
}

TEST(test_the_cause_is_named)
{
    static const struct {
        const char *bytes;
        size_t n;
        const char *says;
    } cases[] = {
        {"\xFF\xFEo\0n\0e\0", 8, "file:1: a NUL byte, as in UTF-16; save the file as text in UTF-8"},
        {"one\nt\0w\0o", 9, "file:2: a NUL byte, as in UTF-16; save the file as text in UTF-8"},
        {"one\ntwo\rthree\r", 14,
         "file:2: a carriage return within the line; save the file with the line ends of Unix or Windows"},
        {"one\nbad\ntwo\n", 12, "file:2: refused"},
    };
    char seen[256];
    struct tx_error e;

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        assert_int_equal(read_bytes(cases[i].bytes, cases[i].n, seen, &e), TX_EINVAL);
        assert_string_equal(e.msg, cases[i].says);
    }
}

/* /dev/zero never ends. */
TEST(test_too_much_is_refused)
{
    FILE *f = fopen("/dev/zero", "r");
    struct tx_error e;

    assert_non_null(f);
    assert_int_equal(textfile_each_line(f, "/dev/zero", note_line, NULL, &e), TX_EINVAL);
    fclose(f);
    assert_non_null(strstr(e.msg, "larger than 16 MiB"));
}

/* libpq reads its password file itself. */
TEST(test_what_another_library_would_misread)
{
    char path[] = "/tmp/test_textfile.XXXXXX";
    int fd = mkstemp(path);
    struct tx_error e;

    assert_int_equal(write(fd, "*:*:*:*:x\n", 10), 10);
    assert_int_equal(textfile_check_plain(path, &e), TX_OK);
    assert_int_equal(pwrite(fd, "\xEF\xBB\xBF*:*:*:*:x\n", 13, 0), 13);
    assert_int_equal(textfile_check_plain(path, &e), TX_EINVAL);
    assert_int_equal(pwrite(fd, "\xFF\xFE*\0", 4, 0), 4);
    assert_int_equal(textfile_check_plain(path, &e), TX_EINVAL);
    close(fd);
    unlink(path);
    assert_int_equal(textfile_check_plain(path, &e), TX_OK);
}

/* Settings */

TEST(test_values_and_comments)
{
    static const struct {
        const char *line, *value;
    } cases[] = {
        {"key=/x/data", "/x/data"},
        {"key = /x/data  # on the fast disk", "/x/data"},
        {"key = /x/data\t# on the fast disk", "/x/data"},
        {"\tkey\t=\t/x/data \t", "/x/data"},
        {"key = \"/x/data\"", "/x/data"},
        {"key = '/x/data'   # on the fast disk", "/x/data"},
        {"key = \"/x/disk # 1\"  # the first", "/x/disk # 1"},
        {"key = /x/disk#1", "/x/disk#1"},
        {"key = /x/my disk - old", "/x/my disk - old"},
        {"key = \"/x/a ; b# c\"", "/x/a ; b# c"},
        {"key = tcp://m1:7401 #the first", "tcp://m1:7401"},
        {"key = 30s #half a minute", "30s"},
        {"key =", ""},
        {"key = # nothing", ""},
        {"key = host=h password='a # b' user=u # the agent's", "host=h password='a # b' user=u"},
        {"key = host=h password=a\\'b # c", "host=h password=a\\'b"},
        {"key = password=o'brien # the agent's", "password=o'brien"},
        {"key = \"host=h password='a # b'\"", "host=h password='a # b'"},
    };
    char line[128], *key, *value;

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        strcpy(line, cases[i].line);
        assert_int_equal(conf_line_split(line, &key, &value, NULL), TX_OK);
        assert_string_equal(key, "key");
        if (strcmp(value, cases[i].value) != 0)
            fail_msg("\"%s\" is taken for \"%s\"", cases[i].line, value);
    }
}

TEST(test_a_hash_in_a_resources_settings)
{
    static const struct {
        const char *given, *value; /* a NULL value means that the line is refused */
    } cases[] = {
        {"password = #abcd", NULL},
        {"password\t=\t#abcd user=u # mine", NULL},
        {"password= #abcd", NULL},
        {"password = # port=5433", NULL},
        {"dbname = #1", NULL},
        {"password=ab #cd", NULL},
        {"password = ab #cd user=u", NULL},
        {"password=ab' #cd", NULL},
        {"password=ab\\ #cd", NULL},
        {"password=ab\\ # user=u", NULL},
        {"mysql://db/bank password= #abcd", NULL},
        {"mysql://db/bank?user=u&password=ab #cd", NULL},
        {"password=#abcd", "password=#abcd"},
        {"password=ab#cd", "password=ab#cd"},
        {"password = '#abcd' #mine", "password = '#abcd'"},
        {"password='' #none", "password=''"},
        {"password=ab # mine", "password=ab"},
        {"password=YQ== # base64", "password=YQ=="},
        {"password=ab user=u #mine", "password=ab user=u"},
        {"password_file=/p #password=old", "password_file=/p"},
        {"mysql://u:ab@db/bank #mine", "mysql://u:ab@db/bank"},
    };
    static const char start[] = "mariadb host=h ";
    char line[128], *key, *value;
    struct tx_error e;

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        int rc;

        snprintf(line, sizeof line, "resource.a = %s%s", start, cases[i].given);
        rc = conf_line_split(line, &key, &value, &e);
        if (cases[i].value == NULL ? rc != TX_EINVAL || strstr(e.msg, "resource.a: the # may be") == NULL
                                   : rc != TX_OK || strcmp(value + strlen(start), cases[i].value) != 0)
            fail_msg("\"%s\" gives \"%s\"", cases[i].given, rc == TX_OK ? value : e.msg);
    }
}

TEST(test_what_is_not_certain_is_refused)
{
    static const struct {
        const char *line, *says;
    } cases[] = {
        {"key = /x/disk #1", "key: the # may be a part of the value, or begin a comment"},
        {"key = /x/data# on the fast disk", "key: the path seems to contain a comment"},
        {"key = /x/data ; on the fast disk", "key: the path seems to contain a comment"},
        {"key = /x/data\t// on the fast disk", "key: the path seems to contain a comment"},
        {"key = /x/data -- on the fast disk", "key: the path seems to contain a comment"},
        {"key = /x/data\xC2\xA0", "key: the value contains a no-break space"},
        {"key = mariadb password=ab\xC2\xA0", "key: the value contains a no-break space"},
        {"key = mariadb password=ab\xC2\xA0#note", "key: the value contains a no-break space"},
        {"key =\xC2\xA0tcp://m1:7401", "key: the value contains a no-break space"},
        {"key = \"/x/data", "key: the value has no closing quote"},
        {"key = '/x' /y", "key: unexpected text after the quoted value"},
        {"key = 'mariadb password='#abcd''", "key: the value seems to contain its own quote"},
        {"key", "the line is not \"key = value\""},
    };
    char line[128], *key, *value;
    struct tx_error e;

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        strcpy(line, cases[i].line);
        assert_int_equal(conf_line_split(line, &key, &value, &e), TX_EINVAL);
        if (strstr(e.msg, cases[i].says) != e.msg)
            fail_msg("\"%s\": \"%s\"", cases[i].line, e.msg);
    }
}

TEST(test_a_line_means_the_same_whichever_files_exist)
{
    char path[] = "/tmp/test_textfile # XXXXXX", line[64], *key, *value;
    int rc;

    assert_non_null(mkdtemp(path));
    snprintf(line, sizeof line, "key = %s", path);
    rc = conf_line_split(line, &key, &value, NULL);
    rmdir(path);
    assert_int_equal(rc, TX_OK);
    assert_string_equal(value, "/tmp/test_textfile");
}
