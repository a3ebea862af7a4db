/*
 * fuzz_settings: fuzzes the settings of resources, and of HTTP.
 *
 * Input: a text.
 * Checks: accepted settings are complete, and an error gives a reason. conninfo.h detects every password that a
 * driver would use.
 */
#include <stdlib.h>
#include <string.h>

#include <libpq-fe.h>

#include "libtx/shared/daemon/http.h"
#include "libtx/shared/util/conninfo.h"
#include "participant/kinds.h"
#include "participant/mariadb/driver.h"
#include "tests/fuzz/targets.h"

static void try_mariadb(const char *text)
{
    struct rm_mariadb_settings s;
    struct tx_error e = {0};

    if (rm_mariadb_settings_parse(&s, text, &e) == TX_OK) {
        fuzz_check(s.user != NULL && (s.host != NULL) != (s.unix_socket != NULL));
        fuzz_check(s.port >= 1 && s.port <= 65535);
        fuzz_check(s.password == NULL || secret_within(text));
    } else {
        fuzz_check((e.code == TX_EINVAL || e.code == TX_EREFUSED) && *e.msg != '\0');
    }
    rm_mariadb_settings_release(&s);
}

/* open() parses the settings and then always fails, because the options allow no connections. */
static void try_postgresql(const char *text)
{
    const struct rm_options options = {.name = "a", .settings = text};
    struct tx_error e = {0};
    struct rm *rm;

    PQconninfoOption *parsed = PQconninfoParse(text, NULL);

    fuzz_check(rm_find("postgresql")->open(&rm, &options, &e) != TX_OK);
    fuzz_check((e.code == TX_EINVAL || e.code == TX_EREFUSED) && *e.msg != '\0');
    for (const PQconninfoOption *o = parsed; o != NULL && o->keyword != NULL; o++) {
        if (strstr(o->keyword, "password") != NULL && o->val != NULL && *o->val != '\0')
            fuzz_check(secret_within(text));
    }
    PQconninfoFree(parsed);
}

/* The agent must accept the text that txadmin stores. */
static void try_normalizing(const char *kind, const char *text)
{
    char *first, *second;

    if (kind_normalize_settings(kind, text, &first, NULL) != TX_OK)
        return;
    fuzz_check(kind_normalize_settings(kind, first, &second, NULL) == TX_OK);
    free(first);
    free(second);
}

/* Tries the text as http_listen, as http_hosts and as a Host header. No socket is opened. */
static void try_http(char *text)
{
    struct http_guard g;
    struct tx_error e = {0};

    if (http_guard_load(&g, &(struct http_settings){.listen = text}, &e) == TX_OK)
        fuzz_check(strstr(text, "127.") != NULL || strstr(text, "localhost") != NULL ||
                   g.address.any.sa_family == AF_INET6);
    g.hosts = text;
    if (http_guard_knows_host(&g, "a.example"))
        fuzz_check(strcasestr(text, "a.example") != NULL);
    g.hosts = "";
    if (http_guard_knows_host(&g, text))
        fuzz_check(strstr(text, "example") == NULL);
}

void fuzz_settings_run(const uint8_t *data, size_t len)
{
    char *text = fuzz_text(data, len);

    /* The driver opens a passfile, which could block on a device. */
    if (strstr(text, "/dev") == NULL && strstr(text, "/proc") == NULL) {
        try_mariadb(text);
        try_postgresql(text);
    }
    try_normalizing("postgresql", text);
    try_normalizing("mysql", text);
    try_normalizing("redis", text);
    try_http(text);
    free(text);
}

void fuzz_settings_seed(struct fuzz_sink *to)
{
    fuzz_put_text(to, "host=10.0.0.1 port=3306 user=assent password='it''s' dbname=bank ssl=on ssl-ca=/ca.pem");
    fuzz_put_text(to,
                  "unix_socket = /run/mysqld.sock user=a\\ b receipts=2d ssl-verify=no ssl-cert=c ssl-key=k");
    fuzz_put_text(to, "user=u host=h passfile=/nowhere");
    fuzz_put_text(to, "user='u'password_file='/no where'host=h");
    fuzz_put_text(to, "postgres://u@h/bank?password_file=%2Fnowhere&port=1");
    fuzz_put_text(to, "host=h dbname=bank user=u sslmode=verify-full sslrootcert='/ca pem' connect_timeout=5");
    fuzz_put_text(to, "postgresql://user@host:5432/bank?sslmode=require&application_name=a%20b");
    fuzz_put_text(to, "mysql://u:p%40@[::1]:1/bank/?ssl=False receipts=2d");
    fuzz_put_text(to, "valkeys://u@h:1/2 password_file=/nowhere");
    fuzz_put_text(to, "u:p@tcp(h:1)/bank?tls=skip-verify&parseTime=true");
    fuzz_put_text(to, "jdbc:postgresql://h/bank?ssl=true&schema=A%20b&sslcert=ca");
    fuzz_put_text(to, "redis+socket://:p@/run/s?virtual_host=1");
    fuzz_put_text(to, "password=a b=c");
    fuzz_put_text(to, "postgres://user:pass@host/bank");
    fuzz_put_text(to, "postgres://user@host/bank?p%61ssfile=/x&user=u&password=secret");
    fuzz_put_text(to, "host = h password = 'secret' sslpassword=x");
}
