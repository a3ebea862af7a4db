/* redis: creates the agent's ACL user in a Redis or Valkey server, with the server's own client. An
 * existing user keeps its passwords, because others may be using it. */
#include <errno.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/txadmin/output.h"
#include "coordinator/txadmin/setup/setup.h"
#include "participant/redis/rights.h"
#include "participant/redis/settings.h"

#define REDIS_CLIENT_SECONDS "30" /* the client has no timeout of its own */

enum { REDIS_SCRIPT_SIZE = 8 * SETUP_TEXT_SIZE, REDIS_SERVER_LIMIT = 32 };

/* Settings */

static int read_settings(const struct setup *s, struct setup_database *d, const char *text, struct tx_error *e)
{
    struct redis_settings r;
    int rc = setup_copy_pairs(d, text, e);

    (void)s;
    if (rc != TX_OK)
        return rc;
    rc = redis_settings_parse(&r, d->resolved, e);
    if (rc == TX_OK && (r.user == NULL || *r.user == '\0' || strchr(r.user, ' ') != NULL))
        rc = err_set(e, TX_EINVAL, "a Redis user's name must not be empty or contain blanks");
    if (rc == TX_OK)
        rc = redis_settings_password(&r, d->password, e);
    redis_settings_release(&r);
    return rc;
}

/* The client */

struct redis_client {
    const char *argv[32];
    size_t n;
    char port[8];
    char reply[2][SETUP_TEXT_SIZE]; /* the first two lines of the last reply */
};

/* Does nothing if the value is NULL. */
static void redis_client_pass(struct redis_client *c, const char *flag, const char *value)
{
    c->argv[c->n] = value != NULL ? flag : NULL;
    c->argv[c->n + 1] = value;
    c->n += value != NULL ? 2 : 0;
}

/* Makes the client connect as the agent does, and as securely. It borrows the settings and `host`. */
static int redis_client_init(struct redis_client *c, const struct redis_settings *r, const char *host,
                             unsigned port, const char *admin, struct tx_error *e)
{
    const char *program = setup_is_installed("redis-cli") ? "redis-cli" : "valkey-cli";

    *c = (struct redis_client){.argv = {"timeout", "--foreground", REDIS_CLIENT_SECONDS, program, "--raw"},
                               .n = 5};
    if (!setup_is_installed(program))
        return err_set(e, TX_EIO,
                       "neither redis-cli nor valkey-cli is installed. Install one, or use --print-sql");
    /* Require a password, or the client would ignore the name and act as the default user. */
    if (admin != NULL && getenv("REDISCLI_AUTH") == NULL)
        return err_set(e, TX_EINVAL, "put the password of the --admin user into REDISCLI_AUTH");
    snprintf(c->port, sizeof c->port, "%u", port);
    redis_client_pass(c, "-h", host);
    redis_client_pass(c, "-p", host != NULL ? c->port : NULL);
    redis_client_pass(c, "-s", r->unix_socket);
    redis_client_pass(c, "--user", admin);
    redis_client_pass(c, "--cacert", r->ssl_ca);
    redis_client_pass(c, "--cert", r->ssl_cert);
    redis_client_pass(c, "--key", r->ssl_key);
    redis_client_pass(c, "--sni", r->tls ? host : NULL);
    if (r->tls)
        c->argv[c->n++] = "--tls";
    if (!r->ssl_verify)
        c->argv[c->n++] = "--insecure";
    return TX_OK;
}

/* Returns the replies, one value a line, or NULL. The commands are on the client's standard input, where other
 * users cannot read them. */
static FILE *redis_client_run(const struct redis_client *c, const char *commands)
{
    FILE *input = tmpfile(), *output = NULL;

    if (input == NULL)
        return NULL;
    if (fprintf(input, "%s\n", commands) > 0 && fseek(input, 0, SEEK_SET) == 0)
        output = setup_capture_program(c->argv, input);
    fclose(input);
    return output;
}

/* Sends one command, and returns the reply's first line; "" if there is none. */
static const char *redis_client_ask(struct redis_client *c, const char *command)
{
    FILE *output = redis_client_run(c, command);

    for (size_t i = 0; i < 2; i++) {
        if (output == NULL || fgets(c->reply[i], sizeof c->reply[i], output) == NULL)
            c->reply[i][0] = '\0';
        c->reply[i][strcspn(c->reply[i], "\r\n")] = '\0';
    }
    if (output != NULL)
        fclose(output);
    return c->reply[0];
}

/* Writes `start`, a blank and the word, quoted for the client. Returns the length. */
static size_t format_quoted(char *out, const char *start, const char *word)
{
    size_t n = (size_t)sprintf(out, "%s \"", start);

    for (; *word != '\0'; word++)
        n += (size_t)sprintf(out + n, *word == '"' || *word == '\\' ? "\\%c" : "%c", *word);
    return n + (size_t)sprintf(out + n, "\"");
}

/* The servers behind Sentinels */

struct redis_servers {
    struct redis_address all[REDIS_SERVER_LIMIT];
    size_t n;
    char refusal[100]; /* a Sentinel's first error, or "" */
};

static void add_server(struct redis_servers *servers, const struct redis_address *a)
{
    for (size_t i = 0; i < servers->n; i++) {
        if (servers->all[i].port == a->port && strcmp(servers->all[i].host, a->host) == 0)
            return;
    }
    if (servers->n < REDIS_SERVER_LIMIT)
        servers->all[servers->n++] = *a;
}

static void read_servers(struct redis_servers *servers, FILE *replies)
{
    char line[SETUP_TEXT_SIZE], port[8];
    struct redis_address a;

    while (fgets(line, sizeof line, replies) != NULL) {
        if (strcmp(line, "ip\n") == 0 && fscanf(replies, "%255s port %5[0-9]", a.host, port) == 2) {
            a.port = (unsigned)strtoul(port, NULL, 10);
            add_server(servers, &a);
        } else if (*servers->refusal == '\0' && strchr(line, ' ') != NULL) {
            /* Keep the start of an error, the only reply with blanks. Its rest can quote the password. */
            snprintf(servers->refusal, sizeof servers->refusal, "%.*s", (int)strcspn(line, ",.\n"), line);
        }
    }
}

static int ask_sentinel(struct redis_servers *servers, const struct redis_settings *r,
                        const struct redis_address *a, struct tx_error *e)
{
    /* Remove the variables with the servers' password, which is not meant for a Sentinel. */
    static const char *const prefix[] = {"env", "-u", "REDISCLI_AUTH", "-u", "VALKEYCLI_AUTH"};
    char password[PASSWORD_SIZE], commands[2 * PASSWORD_SIZE + REDIS_SCRIPT_SIZE], *end = commands;
    struct redis_client c;
    FILE *replies;

    if (redis_settings_sentinel_password(r, password, e) != TX_OK ||
        redis_client_init(&c, r, a->host, a->port, NULL, e) != TX_OK)
        return e->code;
    memmove(c.argv + sizeof prefix / sizeof *prefix, c.argv, c.n * sizeof *c.argv);
    memcpy(c.argv, prefix, sizeof prefix);
    if (r->sentinel_user != NULL || *password != '\0') {
        end += format_quoted(end, "AUTH", r->sentinel_user != NULL ? r->sentinel_user : "default");
        end += format_quoted(end, "", password);
    }
    end += format_quoted(end, "\nSENTINEL MASTER", r->master_name);
    format_quoted(end, "\nSENTINEL REPLICAS", r->master_name);
    replies = redis_client_run(&c, commands);
    if (replies != NULL) {
        read_servers(servers, replies);
        fclose(replies);
    }
    return TX_OK;
}

/* Asks all Sentinels for the primary and its replicas, because some may be out of date. */
static int discover_servers(struct redis_servers *servers, const struct redis_settings *r, struct tx_error *e)
{
    for (unsigned i = 0; i < r->n_sentinels; i++) {
        if (ask_sentinel(servers, r, &r->sentinels[i], e) != TX_OK)
            return e->code;
    }
    if (servers->n > 0)
        return TX_OK;
    if (*servers->refusal == '\0')
        return err_set(e, TX_EREFUSED, "no Sentinel answers. Start them, or correct sentinels in --database");
    return err_set(e, TX_EREFUSED,
                   "a Sentinel answers \"%s\". Correct sentinels, master_name, sentinel_user or "
                   "sentinel_password_file in --database",
                   servers->refusal);
}

/* The agent's user */

/* Writes ACL SETUSER with the password's hash. Without a password, the command only adds the rights. */
static const char *format_setuser(char out[REDIS_SCRIPT_SIZE], const char *user, const char *password,
                                  bool grants_all)
{
    uint8_t hash[crypto_hash_sha256_BYTES];
    char hex[2 * sizeof hash + 1];
    size_t n = format_quoted(out, "ACL SETUSER", user);

    if (password != NULL) {
        crypto_hash_sha256(hash, (const uint8_t *)password, strlen(password));
        n += (size_t)sprintf(out + n, " on #%s", sodium_bin2hex(hex, sizeof hex, hash, sizeof hash));
    }
    snprintf(out + n, REDIS_SCRIPT_SIZE - n, " %s%s", grants_all ? REDIS_OPTIONAL_RIGHTS " " : "",
             REDIS_REQUIRED_RIGHTS);
    return out;
}

/* Whether an existing user has never served an agent, which needs EVAL for everything. If the server does not
 * say, the user counts as prepared. */
static bool is_unprepared(struct redis_client *c, const char *user)
{
    char command[REDIS_SCRIPT_SIZE];

    strcpy(command + format_quoted(command, "ACL DRYRUN", user), " EVAL return 0");
    return strstr(redis_client_ask(c, command), "'eval'") != NULL;
}

static int create_user(const struct setup *s, struct redis_client *c, const char *user, const char *password,
                       struct tx_error *e)
{
    char command[REDIS_SCRIPT_SIZE];

    format_quoted(command, "ACL GETUSER", user);
    /* The reply is nil for an unknown user, and otherwise begins with "flags". */
    if (*redis_client_ask(c, command) == '\0')
        redis_client_ask(c, format_setuser(command, user, password, true));
    else if (strcmp(c->reply[0], "flags") == 0)
        redis_client_ask(c, format_setuser(command, user, NULL, s->options->regrant || is_unprepared(c, user)));
    if (strcmp(c->reply[0], "OK") == 0)
        return TX_OK;
    return err_set(e, TX_EREFUSED,
                   "the server refuses to create the user: %.90s. Put an administrator's password into "
                   "REDISCLI_AUTH, name that user with --admin, or use --print-sql",
                   c->reply[0]);
}

/* Saves the users in the server's ACL file if it has one, and otherwise in its configuration file. */
static void save_users(struct redis_client *c, const char *resource)
{
    const char *command;

    redis_client_ask(c, "CONFIG GET aclfile");
    command = strcmp(c->reply[0], "aclfile") == 0 && *c->reply[1] == '\0' ? "CONFIG REWRITE" : "ACL SAVE";
    if (strcmp(redis_client_ask(c, command), "OK") != 0)
        complain(
            "warning: %s: the agent's user lasts only until the server restarts, because %s failed: %s. Copy "
            "its line from ACL LIST into the server's configuration",
            resource, command, c->reply[0]);
}

/* Lists all wrong settings at once. The agent judges the server later, but names only its first problem. */
static void report_settings(struct redis_client *c, const char *resource)
{
    static const char *const wanted[][2] = {{"appendonly", "yes"},
                                            {"appendfsync", "always"},
                                            {"no-appendfsync-on-rewrite", "no"},
                                            {"maxmemory-policy", "noeviction"}};
    char command[64];

    for (size_t i = 0; i < sizeof wanted / sizeof *wanted; i++) {
        snprintf(command, sizeof command, "CONFIG GET %s", wanted[i][0]);
        if (strcmp(redis_client_ask(c, command), wanted[i][0]) == 0 && strcmp(c->reply[1], wanted[i][1]) != 0)
            complain("%s: the server has %s %s. Run CONFIG SET %s %s, then CONFIG REWRITE", resource,
                     wanted[i][0], c->reply[1], wanted[i][0], wanted[i][1]);
    }
}

static bool is_answering(struct redis_client *c)
{
    return *redis_client_ask(c, "ACL WHOAMI") != '\0';
}

/* `name` begins each message. */
static int prepare_server(const struct setup *s, struct redis_client *c, const char *name, const char *user,
                          const char *password, struct tx_error *e)
{
    if (create_user(s, c, user, password, e) != TX_OK)
        return err_wrap(e, e->code, "%s", name);
    save_users(c, name);
    report_settings(c, name);
    return TX_OK;
}

/* Prepares the primary and each replica, because Redis replicates neither users nor settings, and any replica
 * may become the primary. */
static int prepare_all_servers(const struct setup *s, const struct setup_database *d,
                               const struct redis_settings *r, const char *password, struct tx_error *e)
{
    struct redis_servers servers = {0};
    char name[SETUP_TEXT_SIZE];
    struct redis_client c;

    if (discover_servers(&servers, r, e) != TX_OK)
        return err_wrap(e, e->code, "%s", d->name);
    if (*servers.refusal != '\0')
        complain("warning: %s: setup may miss a replica, because a Sentinel answers \"%s\"", d->name,
                 servers.refusal);
    for (const struct redis_address *a = servers.all; a < servers.all + servers.n; a++) {
        snprintf(name, sizeof name, "%s (%.255s port %u)", d->name, a->host, a->port);
        if (redis_client_init(&c, r, a->host, a->port, s->options->admin, e) != TX_OK)
            return err_wrap(e, e->code, "%s", d->name);
        if (!is_answering(&c))
            complain("warning: %s: the server does not answer. Run this setup again when it is back", name);
        else if (prepare_server(s, &c, name, r->user, password, e) != TX_OK)
            return e->code;
    }
    return TX_OK;
}

static int run_commands(const struct setup *s, const struct setup_database *d, const struct redis_settings *r,
                        const char *password, struct tx_error *e)
{
    struct redis_client c;

    fprintf(s->progress, "Preparing %s\n", d->name);
    if (r->n_sentinels > 0)
        return prepare_all_servers(s, d, r, password, e);
    if (redis_client_init(&c, r, r->host, r->port, s->options->admin, e) != TX_OK)
        return err_wrap(e, e->code, "%s", d->name);
    if (!is_answering(&c))
        return err_set(e, TX_EREFUSED, "%s: the server does not answer. Start it, or correct --database",
                       d->name);
    return prepare_server(s, &c, d->name, r->user, password, e);
}

/* Whether the agent's settings `known` already have this user on this server. */
static bool has_same_login(const char *known, const struct setup_database *d)
{
    static const char *const keywords[] = {"user", "host", "port", "unix_socket", "master_name"};
    char kind[SETUP_KIND_SIZE], old[SETUP_TEXT_SIZE], new[SETUP_TEXT_SIZE];
    const char *settings = setup_split_kind(known, kind);

    for (size_t i = 0; i < sizeof keywords / sizeof *keywords; i++) {
        if (strcmp(setup_find_pair(settings, keywords[i], "", old),
                   setup_database_value(d, keywords[i], "", new)) != 0)
            return false;
    }
    return true;
}

/* Prints the explanation to standard error, because the client accepts no comments. Setup cannot ask the server
 * here, so the agent's settings show whether this is the first run. */
static int print_commands(const struct setup *s, const struct setup_database *d, const char *user,
                          const char *password, struct tx_error *e)
{
    char command[REDIS_SCRIPT_SIZE], known[SETUP_SETTINGS_SIZE] = "";
    bool grants_all;

    if (setup_read_resource(s, d->name, known, e) != TX_OK)
        return e->code;
    grants_all = s->options->regrant || !has_same_login(known, d);
    fprintf(stderr,
            "Resource %s: run this with redis-cli as an administrator, on the primary and each replica of",
            d->name);
    setup_print_settings(stderr, d);
    fputs(". If the server has an aclfile, write ACL SAVE in place of CONFIG REWRITE. If the user exists, "
          "leave out \"on #...\".\n",
          stderr);
    if (!grants_all)
        fputs("These are only the required rights. For a new user, run setup again with --regrant.\n", stderr);
    if (printf("%s\nCONFIG REWRITE\n", format_setuser(command, user, password, grants_all)) < 0 ||
        fflush(stdout) != 0)
        return err_set(e, TX_EIO, "cannot write the commands for %s: %s", d->name, strerror(errno));
    return TX_OK;
}

static int prepare(const struct setup *s, struct setup_database *d, struct tx_error *e)
{
    char created[PASSWORD_SIZE];
    const char *password = *d->password != '\0' ? d->password : created;
    struct redis_settings r;
    int rc = redis_settings_parse(&r, d->resolved, e);

    if (rc == TX_OK && password == created)
        rc = setup_load_password(s, d, created, e);
    if (rc == TX_OK)
        rc = s->options->print_sql ? print_commands(s, d, r.user, password, e)
                                   : run_commands(s, d, &r, password, e);
    redis_settings_release(&r);
    return rc;
}

static bool is_accepted_at(const struct redis_settings *r, const char *host, unsigned port,
                           const char *password)
{
    char command[2 * PASSWORD_SIZE + REDIS_SCRIPT_SIZE];
    struct tx_error ignored;
    struct redis_client c;

    format_quoted(command + format_quoted(command, "AUTH", r->user != NULL ? r->user : "default"), "",
                  password);
    return redis_client_init(&c, r, host, port, NULL, &ignored) == TX_OK &&
           strcmp(redis_client_ask(&c, command), "OK") == 0;
}

/* The Sentinels list the primary first. */
static bool can_log_in(const struct setup_database *d)
{
    struct redis_servers servers = {0};
    struct redis_settings r;
    struct tx_error ignored;
    int rc = redis_settings_parse(&r, d->settings, &ignored);
    bool is_accepted = false;

    if (rc == TX_OK && r.n_sentinels == 0)
        is_accepted = is_accepted_at(&r, r.host, r.port, d->password);
    else if (rc == TX_OK && discover_servers(&servers, &r, &ignored) == TX_OK)
        is_accepted = is_accepted_at(&r, servers.all[0].host, servers.all[0].port, d->password);
    redis_settings_release(&r);
    return is_accepted;
}

static const char *const login_variables[] = {"REDISCLI_AUTH", "VALKEYCLI_AUTH", NULL};

const struct setup_kind setup_redis = {
    .syntax = PAIRS_REDIS,
    .usual_port = 6379,
    .password_keyword = "password_file",
    .login_variables = login_variables,
    .read = read_settings,
    .can_log_in = can_log_in,
    .prepare = prepare,
};
