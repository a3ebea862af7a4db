/* secured: gives each kind of server a certificate, and makes it require TLS and a password from the agent. */
#include "tests/lib/world/secured.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define PASSWORD "sesame"

void secured_open_names(void)
{
    const char *obstacle = names_open();

    if (obstacle != NULL) {
        fprintf(stderr, "%s\n", obstacle);
        exit(1);
    }
    setenv("RES_OPTIONS", "timeout:30 attempts:5", 1);
}

/* Adds the machine's own name, which MariaDB's installer looks up. */
void secured_set_names(const char *names)
{
    char own[WORLD_PATH_SIZE] = "", line[WORLD_LINE_SIZE];

    gethostname(own, sizeof own - 1);
    snprintf(line, sizeof line, "127.0.0.1 localhost %s %s\n", own, names);
    names_set(line);
}

void secured_open_kit(struct kit *k, const char *name)
{
    struct world_output o;

    k->world = world_new(&(struct world_options){.name = name, .no_fsync = true, .fail = kit_fail});
    world_tls_authority(k->world, "ca");
    world_tls_certificate(k->world, "ca", "server", "*.db.test");
    world_tls_give_to_servers(k->world, "server");
    o = world_run(k->world, WORLD_ARGS("/bin/sh", "-c", "umask 077; echo $0 >\"$1/password\"", PASSWORD,
                                       world_dir(k->world)));
    assert_int_equal(o.code, 0);
    world_output_release(&o);
    k->coordinator = world_coordinator_new(k->world, "txcoordd", NULL);
    world_process_start_ready(k->coordinator, NULL);
}

static const char *file_setting(const struct secured *s, const char *prefix, const char *type,
                                char out[WORLD_LINE_SIZE])
{
    char path[WORLD_PATH_SIZE];

    snprintf(out, WORLD_LINE_SIZE, "%s%s", prefix, world_tls_file(s->world, "server", type, path));
    return out;
}

/* These three return the port with TLS. */

static unsigned open_postgresql(struct secured *s, const char *name)
{
    char certificate[WORLD_LINE_SIZE], key[WORLD_LINE_SIZE];
    const struct world_server_options options = {
        .settings = WORLD_ARGS("ssl=on", "password_encryption=scram-sha-256",
                               file_setting(s, "ssl_cert_file=", "crt", certificate),
                               file_setting(s, "ssl_key_file=", "key", key))};

    s->server = world_server_new(s->world, name, &options);
    world_sql(s->server, "ALTER ROLE assent_agent PASSWORD '" PASSWORD "'");
    world_server_let_in(s->server, "hostssl all assent_agent all scram-sha-256");
    return world_server_port(s->server);
}

static unsigned open_mariadb(struct secured *s, const char *name)
{
    char certificate[WORLD_LINE_SIZE], key[WORLD_LINE_SIZE];
    const struct world_server_options options = {
        .dialect = s->kind == SECURED_MYSQL ? &dialect_mysql : world_dialect(),
        .settings = WORLD_ARGS(file_setting(s, "ssl-cert=", "crt", certificate),
                               file_setting(s, "ssl-key=", "key", key))};

    s->server = world_server_new(s->world, name, &options);
    world_sql(s->server, "ALTER USER assent_agent@'127.0.0.1' IDENTIFIED BY '" PASSWORD "' REQUIRE SSL");
    return world_server_port(s->server);
}

static unsigned open_redis(struct secured *s, const char *name)
{
    char certificate[WORLD_LINE_SIZE], key[WORLD_LINE_SIZE], listen[32];
    const char *user = "user assent_agent on >" PASSWORD " ~* &* +@all";
    unsigned port = world_port(s->world);

    snprintf(listen, sizeof listen, "tls-port %u", port);
    s->server = world_redis_new(s->world, name,
                                WORLD_ARGS(listen, user, "tls-auth-clients no",
                                           file_setting(s, "tls-cert-file ", "crt", certificate),
                                           file_setting(s, "tls-key-file ", "key", key)));
    return port;
}

static const struct {
    unsigned (*open)(struct secured *s, const char *name);
    const char *settings; /* the authority's file follows */
} kinds[] = {
    [SECURED_POSTGRESQL] = {open_postgresql, "dbname=bank sslmode=verify-full sslrootcert="},
    [SECURED_MARIADB] = {open_mariadb, "dbname=bank ssl-ca="},
    [SECURED_REDIS] = {open_redis, "ssl-ca="},
    [SECURED_MYSQL] = {open_mariadb, "dbname=bank ssl-ca="},
};

void secured_open(struct secured *s, struct world *w, const char *name, enum secured_kind kind)
{
    *s = (struct secured){.kind = kind, .world = w};
    s->proxy = tcp_proxy_new(&(struct tcp_proxy_options){.target_port = kinds[kind].open(s, name)});
}

void secured_close(struct secured *s)
{
    if (s->proxy != NULL)
        tcp_proxy_free(s->proxy);
    s->proxy = NULL;
}

const char *secured_flag(const struct secured *s, const char *resource, const char *place,
                         char out[SECURED_FLAG_SIZE])
{
    char ca[WORLD_PATH_SIZE], port[16] = "";

    if (strstr(place, "port=") == NULL)
        snprintf(port, sizeof port, "port=%u", tcp_proxy_port(s->proxy));
    snprintf(out, SECURED_FLAG_SIZE, "--resource.%s=%s %s %s user=assent_agent password_file=%s/password %s%s",
             resource, world_server_kind(s->server), place, port, world_dir(s->world), kinds[s->kind].settings,
             world_tls_file(s->world, "ca", "crt", ca));
    return out;
}
