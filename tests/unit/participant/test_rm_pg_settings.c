/* test_rm_pg_settings: password_file is taken out of both forms of libpq's settings. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "participant/postgresql/driver.h"
#include "tests/lib/test.h"

TEST(test_splitting)
{
    static const char *const cases[][3] = {
        {"", "", ""},
        {"host=h password_file=/p user=u", "host=h user=u", "/p"},
        {"password_file = '/a b\\'' host=h", "host=h", "/a b'"},
        {"host=h password_file='/p'user=u", "host=h user=u", "/p"},
        {"password_file=/first password_file=/last", "", "/last"},
        {"options='-c password_file=/p' host=h", "options='-c password_file=/p' host=h", ""},
        {"postgresql://u@h/db?password_file=%2Fa%20b", "user=u dbname=db host=h", "/a b"},
        {"postgres://h?password_file=/p&port=1", "host=h port=1", "/p"},
        {"postgres://h/?port=1&password_file=/p&user=u", "host=h port=1 user=u", "/p"},
        {"postgres://u:a?password_file=p@h/db", "user=u password=a?password_file=p dbname=db host=h", ""},
        {"postgres://u:a b=c@h/my db port=1", "user=u password='a b=c' dbname='my db' host=h port=1", ""},
        {"postgres://%2Frun%2Fa%3Ab:1,[::1]:2/a%2F", "dbname=a/ host=/run/a:b,::1 port=1,2", ""},
    };
    struct pg_settings s;
    struct tx_error e;

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        if (rm_pg_settings_split(&s, cases[i][0], &e) != TX_OK)
            fail_msg("%s: %s", cases[i][0], e.msg);
        assert_string_equal(s.conninfo, cases[i][1]);
        assert_string_equal(s.password_file, cases[i][2]);
        rm_pg_settings_release(&s);
    }
}

TEST(test_refusals)
{
    static const struct {
        const char *others, *content, *message;
        mode_t mode;
    } cases[] = {
        {"password=hunter2", "hunter2", "password and password_file", 0600},
        {"passfile=/p", "hunter2", "passfile and password_file", 0600},
        {"", "\n", "is empty", 0600},
        {"", "hunter2", "others may read", 0644},
        {"unknown=1", "hunter2", "is not a keyword", 0600},
    };
    char settings[128];
    struct tx_error e;
    struct rm *rm;

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        int fd = memfd_create("password", MFD_CLOEXEC);

        assert_true(dprintf(fd, "%s", cases[i].content) > 0 && fchmod(fd, cases[i].mode) == 0);
        snprintf(settings, sizeof settings, "%s password_file=/proc/self/fd/%d", cases[i].others, fd);
        assert_int_not_equal(rm_find("postgresql")->open(&rm, &(struct rm_options){.settings = settings}, &e),
                             TX_OK);
        assert_non_null(strstr(e.msg, cases[i].message));
        assert_null(strstr(e.msg, "hunter2"));
        close(fd);
    }
}
