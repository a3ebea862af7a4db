/* setup_redis: creates the agent's ACL user in a Redis or Valkey server, with the server's own client. See
 * setup.h. An existing user keeps its passwords, because others may be using it. */
#include <errno.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/txadmin/output.h"
#include "coordinator/txadmin/setup.h"
#include "participant/redis/rights.h"
#include "participant/redis/settings.h"

#define REDIS_CLIENT_SECONDS "30" /* the client has no timeout of its own */

enum { REDIS_SCRIPT_SIZE = 8 * SETUP_TEXT_SIZE };

/* Settings */

/* Rewrites redis://[USER@]HOST[:PORT][/DB] as pairs. rediss:// means TLS. */
static int convert_url(const char *url, char out[2 * SETUP_TEXT_SIZE], struct tx_error *e)
{
    char copy[SETUP_TEXT_SIZE], *rest = copy, *host, *user = NULL, *port;
    bool has_tls = strncmp(url, "rediss:", strlen("rediss:")) == 0;
    FILE *f;

    if (strpbrk(url, " \t%?#") != NULL ||
        snprintf(copy, sizeof copy, "%s", strstr(url, "//") + 2) >= (int)sizeof copy)
        return err_set(e, TX_EINVAL,
                       "a URL is redis://[USER@]HOST[:PORT][/DB]; for anything else, write keyword=value");
    host = strsep(&rest, "/");
    if (strchr(host, '@') != NULL)
        user = strsep(&host, "@");
    port = strrchr(host, ':');
    if (port != NULL && strchr(port, ']') == NULL)
        *port++ = '\0';
    else
        port = NULL;
    host += *host == '[';
    host[strcspn(host, "]")] = '\0';
    f = fmemopen(out, 2 * SETUP_TEXT_SIZE, "w");
    if (f == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    const char *const pairs[][2] = {
        {"host", host}, {"port", port}, {"db", rest}, {"user", user}, {"ssl", has_tls ? "yes" : NULL}};

    for (size_t i = 0; i < sizeof pairs / sizeof *pairs; i++) {
        if (pairs[i][1] != NULL && *pairs[i][1] != '\0')
            setup_put_pair(f, pairs[i][0], pairs[i][1]);
    }
    return setup_close_text(f, 2 * SETUP_TEXT_SIZE, e);
}

int setup_read_redis(struct setup_database *d, const char *text, struct tx_error *e)
{
    bool is_url = strncmp(text, "redis://", strlen("redis://")) == 0 ||
                  strncmp(text, "rediss://", strlen("rediss://")) == 0;
    char pairs[2 * SETUP_TEXT_SIZE];
    struct redis_settings r;
    int rc = is_url ? convert_url(text, pairs, e) : TX_OK;

    if (rc == TX_OK)
        rc = setup_copy_pairs(d, is_url ? pairs : text, e);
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
    const char *argv[24];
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

static bool is_installed(const char *program)
{
    FILE *f = setup_capture_program((const char *const[]){program, "--version", NULL}, NULL);

    return f != NULL && fclose(f) == 0;
}

/* Makes the client connect as the agent does, and as securely. It borrows the settings. */
static int redis_client_init(struct redis_client *c, const struct redis_settings *r, const char *admin,
                             struct tx_error *e)
{
    const char *program = is_installed("redis-cli") ? "redis-cli" : "valkey-cli";

    *c = (struct redis_client){.argv = {"timeout", "--foreground", REDIS_CLIENT_SECONDS, program, "--raw"},
                               .n = 5};
    if (!is_installed(program))
        return err_set(e, TX_EIO,
                       "neither redis-cli nor valkey-cli is installed. Install one, or use --print-sql");
    /* Without a password the client would ignore the name, and act as the default user. */
    if (admin != NULL && getenv("REDISCLI_AUTH") == NULL)
        return err_set(e, TX_EINVAL, "put the password of the --admin user into REDISCLI_AUTH");
    snprintf(c->port, sizeof c->port, "%u", r->port);
    redis_client_pass(c, "-h", r->host);
    redis_client_pass(c, "-p", r->host != NULL ? c->port : NULL);
    redis_client_pass(c, "-s", r->unix_socket);
    redis_client_pass(c, "--user", admin);
    redis_client_pass(c, "--cacert", r->ssl_ca);
    redis_client_pass(c, "--cert", r->ssl_cert);
    redis_client_pass(c, "--key", r->ssl_key);
    redis_client_pass(c, "--sni", r->tls ? r->host : NULL);
    if (r->tls)
        c->argv[c->n++] = "--tls";
    if (!r->ssl_verify)
        c->argv[c->n++] = "--insecure";
    return TX_OK;
}

/* Sends one command, and returns the reply's first line; "" if there is none. The command is on the client's
 * standard input, where other users cannot read it. */
static const char *redis_client_ask(struct redis_client *c, const char *command)
{
    FILE *input = tmpfile(), *output = NULL;

    if (input != NULL && fprintf(input, "%s\n", command) > 0 && fseek(input, 0, SEEK_SET) == 0)
        output = setup_capture_program(c->argv, input);
    for (size_t i = 0; i < 2; i++) {
        if (output == NULL || fgets(c->reply[i], sizeof c->reply[i], output) == NULL)
            c->reply[i][0] = '\0';
        c->reply[i][strcspn(c->reply[i], "\r\n")] = '\0';
    }
    if (input != NULL)
        fclose(input);
    if (output != NULL)
        fclose(output);
    return c->reply[0];
}

/* The agent's user */

/* Writes "ACL verb USER", with the name quoted for the client. Returns the length. */
static size_t format_acl(char out[REDIS_SCRIPT_SIZE], const char *verb, const char *user)
{
    size_t n = (size_t)sprintf(out, "ACL %s \"", verb);

    for (; *user != '\0'; user++)
        n += (size_t)sprintf(out + n, *user == '"' || *user == '\\' ? "\\%c" : "%c", *user);
    return n + (size_t)sprintf(out + n, "\"");
}

/* Without a password, the command only adds the rights. It contains only the password's hash. */
static const char *format_setuser(char out[REDIS_SCRIPT_SIZE], const char *user, const char *password)
{
    uint8_t hash[crypto_hash_sha256_BYTES];
    char hex[2 * sizeof hash + 1];
    size_t n = format_acl(out, "SETUSER", user);

    if (password != NULL) {
        crypto_hash_sha256(hash, (const uint8_t *)password, strlen(password));
        n += (size_t)sprintf(out + n, " on #%s", sodium_bin2hex(hex, sizeof hex, hash, sizeof hash));
    }
    snprintf(out + n, REDIS_SCRIPT_SIZE - n, " %s", REDIS_RIGHTS);
    return out;
}

static int create_user(struct redis_client *c, const char *user, const char *password, struct tx_error *e)
{
    char command[REDIS_SCRIPT_SIZE];

    if (strcmp(redis_client_ask(c, "ACL WHOAMI"), "") == 0)
        return err_set(e, TX_EREFUSED, "the server does not answer. Start it, or correct --database");
    format_acl(command, "GETUSER", user);
    /* The reply is nil for an unknown user, and otherwise begins with "flags". */
    if (*redis_client_ask(c, command) == '\0' || strcmp(c->reply[0], "flags") == 0)
        redis_client_ask(c, format_setuser(command, user, *c->reply[0] == '\0' ? password : NULL));
    if (strcmp(c->reply[0], "OK") == 0)
        return TX_OK;
    return err_set(e, TX_EREFUSED,
                   "the server refuses to create the user: %.90s. Put an administrator's password into "
                   "REDISCLI_AUTH, name that user with --admin, or use --print-sql",
                   c->reply[0]);
}

/* Redis keeps its users in an ACL file if it has one, and otherwise in its configuration file. */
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

static int run_commands(const struct setup *s, const struct setup_database *d, const struct redis_settings *r,
                        const char *password, struct tx_error *e)
{
    struct redis_client c;

    fprintf(s->progress, "Preparing %s\n", d->name);
    if (redis_client_init(&c, r, s->options->admin, e) != TX_OK ||
        create_user(&c, r->user, password, e) != TX_OK)
        return err_wrap(e, e->code, "%s", d->name);
    save_users(&c, d->name);
    report_settings(&c, d->name);
    return TX_OK;
}

/* The client has no comments, so the explanation goes to standard error. */
static int print_commands(const struct setup_database *d, const char *user, const char *password,
                          struct tx_error *e)
{
    char command[REDIS_SCRIPT_SIZE];

    fprintf(stderr,
            "Resource %s: run this with redis-cli as an administrator, in %s. If the server has an aclfile, "
            "write ACL SAVE in place of CONFIG REWRITE. If the user exists, leave out \"on #...\".\n",
            d->name, d->settings);
    if (printf("%s\nCONFIG REWRITE\n", format_setuser(command, user, password)) < 0 || fflush(stdout) != 0)
        return err_set(e, TX_EIO, "cannot write the commands for %s: %s", d->name, strerror(errno));
    return TX_OK;
}

int setup_prepare_redis(const struct setup *s, const struct setup_database *d, struct tx_error *e)
{
    char created[SETUP_PASSWORD_SIZE];
    const char *password = *d->password != '\0' ? d->password : created;
    struct redis_settings r;
    int rc = redis_settings_parse(&r, d->resolved, e);

    if (rc == TX_OK && password == created)
        rc = setup_load_password(s, d, created, e);
    if (rc == TX_OK)
        rc = s->options->print_sql ? print_commands(d, r.user, password, e)
                                   : run_commands(s, d, &r, password, e);
    redis_settings_release(&r);
    return rc;
}
