/* test_kinds: the forms in which people write a resource's settings, and their mistakes. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/db/kind.h"
#include "libtx/shared/util/conninfo.h"
#include "participant/kinds.h"
#include "tests/lib/test.h"

static void assert_normalized(const char *kind, const char *text, const char *expected)
{
    struct tx_error e;
    char *out;

    if (kind_normalize_settings(kind, text, &out, &e) != TX_OK)
        fail_msg("%s: %s", text, e.msg);
    assert_string_equal(out, expected);
    free(out);
}

TEST(test_new_forms_become_pairs)
{
    static const char *const cases[][3] = {
        {"MySQL", "mysql://u@db:1/bank", "host=db port=1 dbname=bank user=u"},
        {"mysql", " MariaDB://u@db/ \r\n", "host=db user=u"},
        {"mariadb", "password_file=/p mysql://a%20b@[::1]:1/d/?ssl=False",
         "password_file=/p host=::1 port=1 dbname=d user='a b' ssl=off"},
        {"mysql", "mysql://u:p@%27:@db", "host=db user=u password='p@\\':'"},
        {"mysql", "mysql://db:1?user=a@b", "host=db port=1 user=a@b"},
        {"mysql", "mysql://u@/d?unix_socket=/s", "dbname=d user=u unix_socket=/s"},
        {"mysql", "host=db:3306\tuser=u ssl=1", "host=db port=3306 user=u ssl=on"},
        {"valkey", "valkeys://db/2/ password_file=/p", "host=db db=2 ssl=on password_file=/p"},
        {"Redis", "redis://:p@db:1/", "host=db port=1 password=p"},
        {"redis", "host=db/ assume_durable=YES", "host=db assume_durable=on"},
        {"Postgres", "postgres://db/bank/", "dbname=bank host=db"},
        {"postgresql", "postgresql://db/bank ", "dbname=bank host=db"},
        {"postgresql", "postgresql://db/bank password_file=/p", "dbname=bank host=db password_file=/p"},
        {"postgresql", "postgresql://db:1 user=a@b", "host=db port=1 user=a@b"},
        {"postgresql", "postgresql://[::1] password=a@b", "host=::1 password=a@b"},
        {"postgresql", "postgresql://a:1,b:2?sslmode=require password=a@b",
         "host=a,b port=1,2 sslmode=require password=a@b"},
        {"postgresql", "host=a:1,b,[::1]:3 ssl=False", "host=a,b,::1 port=1,,3 sslmode=disable"},
        {"postgresql", "sslmode=verify-full ssl=True", "sslmode=verify-full"},
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        assert_normalized(cases[i][0], cases[i][1], cases[i][2]);
        assert_normalized(cases[i][0], cases[i][2], cases[i][2]);
    }
}

TEST(test_released_forms_stay_as_they_are)
{
    static const char *const cases[][2] = {
        {"mysql", ""},
        {"mysql", "host = fe80::1%eth0 user='a@b' ssl=yes passfile=/p dbname=a\\ "},
        {"redis", "host=password port=1 user=auth"},
        {"postgresql", "postgresql://u@a:1,b:2/bank?password_file=/p&sslnegotiation=direct"},
        {"postgresql", "postgresql://db:1/?application_name=a@b"},
        {"postgresql", "host=/cloudsql/a:b:c user=CN=a,OU=b options='-c password_encryption=md5'"},
        {"oracle", "anything"},
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        assert_normalized(cases[i][0], cases[i][1], cases[i][1]);
        assert_false(secret_suspected(cases[i][1]));
    }
}

TEST(test_values_with_keywords_of_their_own)
{
    static const char *const texts[] = {"options='-c search_path=a,b -c app.token=1'",
                                        "sslkey=pkcs11:pkcs11:token=bank;object=agent"};

    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
        assert_normalized("postgresql", texts[i], texts[i]);
}

static void assert_refused(const char *kind, const char *text, const char *part)
{
    struct tx_error e = {0};
    char *out;

    if (kind_normalize_settings(kind, text, &out, &e) != TX_EINVAL || strstr(e.msg, part) == NULL ||
        strstr(e.msg, "hunter") != NULL)
        fail_msg("%s %s: %s", kind, text, out != NULL ? "accepted" : e.msg);
}

TEST(test_contradictions)
{
    assert_refused("mysql", "user=u host=db:1 port=2", "different ports");
    assert_refused("postgresql", "port=2 host=db:1", "different ports");
    assert_refused("mysql", "redis://u@db", "a URL is mysql://");
    assert_refused("mysql", "mysql://u@db/a%00", "a URL is mysql://");
    assert_refused("postgresql", "postgres://db?password_file=%zz", "a URL is postgresql://");
    assert_refused("mysql", "mysql://u@db?ssl-mode=REQUIRED", "\"ssl-mode\" is not a keyword");
    assert_refused("mysql", "mysql://u@db ssl=off ssl-verify=on", "needs TLS");
    assert_refused("mysql", "mysql://u@db ssl=off ssl-key=/k", "needs TLS");
    assert_refused("redis", "rediss://db ssl=off", "needs TLS");
    assert_refused("redis", "valkeys://db?ssl=False", "needs TLS");
    assert_refused("postgresql", "sslmode=verify-full ssl=off", "needs TLS");
    assert_refused("postgresql", "postgres://db?sslmode=require&ssl=False", "needs TLS");
    assert_refused("redis", "host=db ssl-key=/k", "write both");
}

#define NAME(name) #name,

/* Settings that are accepted reach the server, whose errors quote them. So these must be refused. */
TEST(test_mistakes_never_show_the_password)
{
    static const char *const kinds[] = {KIND_DATABASES(NAME, , )};
    static const char *const before[] = {"host=h",      "port=1",      "user=u",     "dbname=d",
                                         "db=1",        "ssl=on",      "ssl-ca=/c",  "sslmode=require",
                                         "receipts=2d", "passfile=/p", "options=-v", "sslkey=pkcs11:token=a"};
    static const char *const after[] = {";user=u;password=hunter",
                                        ",Pwd=hunter",
                                        "&pass=hunter",
                                        ";password:hunter",
                                        " password hunter",
                                        " pasword=hunter",
                                        " password=a hunter=b",
                                        " password='hunter",
                                        " passwordhunter=",
                                        " user= password=hunter",
                                        " u:hunter@tcp(h)/d?a=b",
                                        " user=u:hunter@h"};
    static const char *const urls[] = {"://u:hunter",
                                       "://u:hunter/a@h/d",
                                       "://u:1/hunter@h/d",
                                       "://u:hunter%@h",
                                       ":/u:hunter@h?a=b",
                                       "//u:hunter@h",
                                       "://u:hunter:h:1",
                                       "://h/d;password=hunter",
                                       "://h/d password hunter",
                                       "://h?password=a&hunter=b"};
    char text[256];

    for (size_t k = 0; k < sizeof kinds / sizeof *kinds; k++) {
        for (size_t i = 0; i < sizeof before / sizeof *before; i++) {
            for (size_t j = 0; j < sizeof after / sizeof *after; j++) {
                snprintf(text, sizeof text, "host=h user=u %s%s", before[i], after[j]);
                assert_refused(kinds[k], text, "");
            }
        }
        for (size_t i = 0; i < sizeof urls / sizeof *urls; i++) {
            snprintf(text, sizeof text, "user=u %s%s", kinds[k], urls[i]);
            assert_refused(kinds[k], text, "");
        }
    }
}
