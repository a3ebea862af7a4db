/* test_kinds: the forms in which people write a resource's settings, and their mistakes. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/db/kind.h"
#include "libtx/shared/util/conninfo.h"
#include "participant/kinds.h"
#include "participant/settings/url.h"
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

static void assert_urls(const char *const (*cases)[2], size_t n)
{
    for (size_t i = 0; i < n; i++) {
        const char *kind = url_kind(cases[i][0], NULL);

        assert_non_null(kind);
        assert_normalized(kind, cases[i][0], cases[i][1]);
        assert_normalized(kind, cases[i][1], cases[i][1]);
        assert_int_equal(secret_within(cases[i][0]), secret_within(cases[i][1]));
    }
}

TEST(test_urls_of_frameworks)
{
    static const char *const cases[][2] = {
        {"postgresql+psycopg://u:p@db/d", "user=u password=p dbname=d host=db"},
        {"postgis://u@%2Frun%2Fpg/d?conn_max_age=60", "user=u dbname=d host=/run/pg"},
        {"postgresql://db/d?schema=public&connection_limit=5",
         "dbname=d host=db options='-c search_path=public'"},
        {"postgresql://db?schema=My%20Shop&options=-v", "host=db options='-v -c search_path=\"My\\\\ Shop\"'"},
        {"postgres://db?pool_max_conns=9&TimeZone=UTC", "host=db options='-c TimeZone=UTC'"},
        {"jdbc:postgresql://db:1/d?user=u&password=p&currentSchema=a,b&ApplicationName=x",
         "dbname=d host=db port=1 user=u password=p application_name=x options='-c search_path=a,b'"},
        {"mysql+pymysql://u@db/d?charset=utf8mb4", "host=db dbname=d user=u"},
        {"mariadb+mariadbconnector://u@localhost/d?unix_socket=/s", "dbname=d user=u unix_socket=/s"},
        {"mysqlgis://u@%2Frun%2Fs/d", "unix_socket=/run/s dbname=d user=u"},
        {"mysql://u@localhost/d?socket=/s", "dbname=d user=u unix_socket=/s"},
        {"jdbc:mysql://db/d?user=u&serverTimezone=UTC&allowPublicKeyRetrieval=true", "host=db dbname=d user=u"},
        {"u:p@/?%@tcp(db:1)/d?parseTime=true", "host=db port=1 dbname=d user=u password=p@/?%"},
        {"u@unix(/run/s)/d", "unix_socket=/run/s dbname=d user=u"},
        {"mysql://u:p@tcp(db:1)/d", "host=db port=1 dbname=d user=u password=p"},
        {"mysql://u@tcp(db:1)/d", "host=db port=1 dbname=d user=u"},
        {"unix://u:p@/run/s?db=2", "unix_socket=/run/s user=u password=p db=2"},
        {"redis+socket:///run/s?virtual_host=2", "unix_socket=/run/s db=2"},
        {"postgresql:///d?host=a:1&host=b%3A2&host=c", "dbname=d host=a,b,c port=1,2,"},
        {"postgresql:///d?host=a&host=[::1]:2", "dbname=d host=a,::1 port=,2"},
        {"postgresql+psycopg:///d?port=1&host=a&host=b", "dbname=d port=1 host=a,b"},
        {"postgresql+pg8000://u@/d?unix_sock=/run/pg/.s.PGSQL.1", "user=u dbname=d host=/run/pg port=1"},
        {"mysql://u@db?auth_plugin=mysql_native_password&autocommit=true", "host=db user=u"},
        {"redis://", "host=localhost"},
        {"redis://db//?health_check_interval=2&username=u", "host=db user=u"},
    };

    assert_urls(cases, sizeof cases / sizeof *cases);
}

TEST(test_tls_is_never_weaker_than_the_url_asks)
{
    static const char *const cases[][2] = {
        {"postgresql+asyncpg://db?ssl=verify-full", "host=db sslmode=verify-full"},
        {"postgres://db?sslmode=no-verify", "host=db sslmode=require"},
        {"postgres://db?sslaccept=strict&sslmode=prefer&sslcert=/ca",
         "host=db sslrootcert=/ca sslmode=verify-full"},
        {"postgres://db?sslaccept=accept_invalid_certs&sslmode=verify-ca", "host=db sslmode=verify-ca"},
        {"jdbc:postgresql://db?ssl=true", "host=db sslmode=verify-full"},
        {"jdbc:postgresql://db?ssl=true&sslmode=require", "host=db sslmode=require"},
        {"jdbc:postgresql://db?ssl=true&sslfactory=org.postgresql.ssl.NonValidatingFactory",
         "host=db sslmode=require"},
        {"mysql://u@db?ssl-mode=DISABLED", "host=db user=u ssl=off"},
        {"mysql://u@db?ssl-mode=preferred", "host=db user=u ssl-mode=PREFERRED"},
        {"mysql://u@db?ssl-mode=REQUIRED", "host=db user=u ssl=on"},
        {"mysql://u@db?ssl_mode=VERIFY_CA&ssl_ca=/ca", "host=db user=u ssl-ca=/ca ssl=on ssl-verify=on"},
        {"mysql://u@db?ssl_verify_identity=true&ssl_verify_cert=false", "host=db user=u ssl=on ssl-verify=on"},
        {"mysql://u@db?sslcert=/ca&sslaccept=strict", "host=db user=u ssl-ca=/ca ssl=on ssl-verify=on"},
        {"mysql://u@db?ssl_cert=/c&ssl_key=/k", "host=db user=u ssl-cert=/c ssl-key=/k"},
        {"mysql://u@db?ssl={\"rejectUnauthorized\":true}", "host=db user=u ssl=on ssl-verify=on"},
        {"u@tcp(db)/?tls=true", "host=db user=u ssl=on ssl-verify=on"},
        {"u@tcp(db)/?tls=skip-verify", "host=db user=u ssl=on ssl-verify=off"},
        {"mysql://u@db?ssl_ca=/ca&sslcert=/c", "host=db user=u ssl-ca=/ca ssl-cert=/c"},
        {"db+mysql://u@db/d", "host=db dbname=d user=u"},
        {"sqla+mysql+pymysql://u@db/d", "host=db dbname=d user=u"},
        {"jdbc:mysql://u@db?useSSL=false&verifyServerCertificate=false", "host=db user=u ssl=off"},
        {"jdbc:mysql://u@db?sslMode=VERIFY_IDENTITY", "host=db user=u ssl=on ssl-verify=on"},
        {"jdbc:mariadb://u@db?useSsl=true", "host=db user=u ssl=on ssl-verify=on"},
        {"jdbc:mariadb://u@db?sslMode=trust", "host=db user=u ssl=on ssl-verify=off"},
        {"rediss://db?ssl_cert_reqs=CERT_NONE", "host=db ssl=on ssl-verify=off"},
        {"rediss://db?ssl_cert_reqs=required&ssl_ca_certs=/ca&ssl_certfile=/c&ssl_keyfile=/k",
         "host=db ssl-ca=/ca ssl-cert=/c ssl-key=/k ssl=on ssl-verify=on"},
    };

    assert_urls(cases, sizeof cases / sizeof *cases);
}

TEST(test_unusual_values_survive)
{
    static const char *const cases[][3] = {
        {"mysql", "", ""},
        {"mysql", "host = fe80::1%eth0 user='a@b' ssl=yes passfile=/p dbname=a\\ ",
         "host=fe80::1%eth0 user=a@b ssl=on passfile=/p dbname='a '"},
        {"redis", "host=password port=1 user=auth", "host=password port=1 user=auth"},
        {"postgresql", "postgresql://u@a:1,b:2/bank?password_file=/p&sslnegotiation=direct",
         "user=u dbname=bank host=a,b port=1,2 password_file=/p sslnegotiation=direct"},
        {"postgresql", "postgresql://db:1/?application_name=a@b", "host=db port=1 application_name=a@b"},
        {"postgresql", "host=/cloudsql/a:b:c user=CN=a,OU=b options='-c password_encryption=md5'",
         "host=/cloudsql/a:b:c user=CN=a,OU=b options='-c password_encryption=md5'"},
        {"postgresql", "postgresql:///d?host=a&host=b", "dbname=d host=a host=b"},
        {"oracle", "anything", "anything"},
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        assert_normalized(cases[i][0], cases[i][1], cases[i][2]);
        assert_false(secret_suspected(cases[i][1]) || secret_suspected(cases[i][2]));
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
    assert_refused("mysql", "mysql://u@db?ssl-mod=REQUIRED", "\"ssl-mod\" is not a keyword");
    assert_refused("mysql", "mysql://u@db ssl=off ssl-verify=on", "needs TLS");
    assert_refused("mysql", "mysql://u@db ssl=off ssl-key=/k", "needs TLS");
    assert_refused("redis", "rediss://db ssl=off", "needs TLS");
    assert_refused("redis", "valkeys://db?ssl=False", "needs TLS");
    assert_refused("postgresql", "sslmode=verify-full ssl=off", "needs TLS");
    assert_refused("postgresql", "postgres://db?sslmode=require&ssl=False", "needs TLS");
    assert_refused("redis", "host=db ssl-key=/k", "write both");
}

TEST(test_a_refusal_names_the_part_of_the_url)
{
    static const char *const cases[][3] = {
        {"postgresql", "postgresql://u:hunter@db?colour=red", "\"colour\" is not a keyword"},
        {"postgresql", "jdbc:postgresql://db?colour=red&password=hunter", "\"colour\" is not a keyword"},
        {"postgresql", "postgresql://db?password=hunter&sslidentity=a.p12", "cannot obey sslidentity"},
        {"postgresql", "postgresql://db?sslaccept=strict&sslmode=disable", "needs TLS"},
        {"postgresql", "prisma+postgres://db?api_key=hunter", "not prisma+postgres"},
        {"mysql", "jdbc:mysql:replication://u:hunter@a,b", "not jdbc:mysql:replication"},
        {"mysql", "mysql://u:hunter@db?ssl-mode=hunter", "ssl-mode: the value is unknown"},
        {"mysql", "u:hunter@tcp(db)/?time_zone=UTC", "cannot obey time_zone"},
        {"mysql", "u:hunter@tcp(db)/?tls=custom", "tls: the value is unknown"},
        {"mysql", "mysql://u@db?ssl=Amazon%20RDS", "ssl: write on or off"},
        {"mysql", "mysql://u@db?ssl_cipher=AES", "cannot obey ssl_cipher"},
        {"mysql", "mysql://u@db?ssl-mode=REQUIRED&useSSL=false", "needs TLS"},
        {"mysql", "mysql://u@db?ssl-mode=VERIFY_CA ssl-verify=off", "needs verification"},
        {"mysql", "mysql://u:hunter%@db", "the URL's password"},
        {"mysql", "mysql://u:hunter@db?charset=a&b", "parameter 2"},
        {"mysql", "mysql://u:a@b?hunter=c@db", "unknown"},
        {"mysql", "mysql://u@db?password=a&b=c&hunter=d", "unknown"},
        {"redis", "sentinel://:hunter@a;sentinel://b", "not sentinel"},
        {"redis", "redis://:hunter@a/0;redis://:hunter@b/0", "list of URLs"},
        {"postgresql", "postgresql+pg8000://u:hunter@/d?unix_sock=/run/pg", "unix_sock: write"},
        {"redis", "redis+cluster://db", "not redis+cluster"},
        {"redis", "unix://run/s", "must be absolute"},
        {"redis", "rediss://db?tls=false", "needs TLS"},
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
        assert_refused(cases[i][0], cases[i][1], cases[i][2]);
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
