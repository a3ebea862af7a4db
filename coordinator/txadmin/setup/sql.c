/* sql: prepares a database with its script from sql/. See setup.h.
 *
 * A preamble sets the script's variables and creates the agent's role with a password. An existing role keeps
 * its password, because another agent may be using it.
 */
#include <errno.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "coordinator/txadmin/setup/setup.h"
#include "libtx/shared/conf/conf_value.h"
#include "libtx/shared/conf/textfile.h"

/* Where Debian's servers have their sockets. */
#define POSTGRESQL_SOCKETS "/var/run/postgresql"
#define MARIADB_SOCKET "/run/mysqld/mysqld.sock"

enum { SCRAM_ROUNDS = 4096, SCRAM_SALT_SIZE = 16, SCRAM_KEY_SIZE = crypto_auth_hmacsha256_BYTES };

static bool is_on_this_machine(const struct setup_database *d)
{
    char value[SETUP_TEXT_SIZE];
    const char *host = setup_database_value(d, "host", "localhost", value);

    return strcmp(host, "localhost") == 0 || strcmp(host, "127.0.0.1") == 0 || strcmp(host, "::1") == 0 ||
           strcmp(host, POSTGRESQL_SOCKETS) == 0;
}

/* Whether to log in through the Unix socket. In a default installation the superuser has no other way in. */
static bool uses_socket_login(const struct setup *s, const struct setup_database *d, const char *socket_path)
{
    return s->is_system && s->options->admin == NULL && is_on_this_machine(d) && access(socket_path, F_OK) == 0;
}

static void put_quoted(FILE *f, const char *before, const char *text, const char *after)
{
    fputs(before, f);
    setup_quote(f, text);
    fputs(after, f);
}

/* PostgreSQL */

static void put_base64(FILE *f, const uint8_t *bytes, size_t n, const char *after)
{
    char text[2 * SCRAM_KEY_SIZE];

    fprintf(f, "%s%s", sodium_bin2base64(text, sizeof text, bytes, n, sodium_base64_VARIANT_ORIGINAL), after);
}

/* Computes SCRAM's salted password: the function Hi() of RFC 5802, section 2.2. */
static void salt_password(const char *password, const uint8_t salt[SCRAM_SALT_SIZE],
                          uint8_t out[SCRAM_KEY_SIZE])
{
    uint8_t block[SCRAM_KEY_SIZE] = {[SCRAM_SALT_SIZE + 3] = 1};
    crypto_auth_hmacsha256_state hmac;

    memcpy(block, salt, SCRAM_SALT_SIZE);
    memset(out, 0, SCRAM_KEY_SIZE);
    for (int round = 0; round < SCRAM_ROUNDS; round++) {
        crypto_auth_hmacsha256_init(&hmac, (const uint8_t *)password, strlen(password));
        crypto_auth_hmacsha256_update(&hmac, block, round == 0 ? SCRAM_SALT_SIZE + 4 : sizeof block);
        crypto_auth_hmacsha256_final(&hmac, block);
        for (size_t i = 0; i < sizeof block; i++)
            out[i] ^= block[i];
    }
}

/* Writes the password as the server stores it, which keeps it out of the server's log and of printed SQL. libpq
 * can compute this form only with a connection, and --print-sql has none. */
static void put_scram_secret(FILE *f, const char *password)
{
    uint8_t salt[SCRAM_SALT_SIZE], salted[SCRAM_KEY_SIZE], client[SCRAM_KEY_SIZE], stored[SCRAM_KEY_SIZE],
        server[SCRAM_KEY_SIZE];

    randombytes_buf(salt, sizeof salt);
    salt_password(password, salt, salted);
    crypto_auth_hmacsha256(client, (const uint8_t *)"Client Key", strlen("Client Key"), salted);
    crypto_auth_hmacsha256(server, (const uint8_t *)"Server Key", strlen("Server Key"), salted);
    crypto_hash_sha256(stored, client, sizeof client);
    fprintf(f, "\\set secret 'SCRAM-SHA-256$%d:", SCRAM_ROUNDS);
    put_base64(f, salt, sizeof salt, "$");
    put_base64(f, stored, sizeof stored, ":");
    put_base64(f, server, sizeof server, "'\n");
}

static void put_postgresql_preamble(FILE *f, const struct setup *s, const struct setup_database *d,
                                    const char *password)
{
    char value[SETUP_TEXT_SIZE];

    fputs("\\set ON_ERROR_STOP on\nSET search_path = pg_catalog, pg_temp;\n", f);
    put_quoted(f, "\\set agent ", setup_database_value(d, "user", SETUP_AGENT_ROLE, value), "\n");
    put_quoted(f, "\\set applications ", s->applications, "\n");
    put_scram_secret(f, password);
    fputs("SELECT format('CREATE ROLE %I LOGIN PASSWORD %L', :'agent', :'secret')\n"
          "WHERE NOT EXISTS (SELECT FROM pg_roles WHERE rolname = :'agent')\n\\gexec\n\n",
          f);
}

static int run_psql(const struct setup *s, const struct setup_database *d, FILE *script, struct tx_error *e)
{
    char conninfo[3 * SETUP_TEXT_SIZE] = "", socket_path[PATH_MAX], value[SETUP_TEXT_SIZE];
    const char *const argv[] = {"/sbin/runuser", "-u",    "postgres", "--",     "env", "--chdir=/",
                                "psql",          "-XqAt", "-d",       conninfo, NULL};
    const char *const *psql = argv + 6;
    const char *own_passfile = getenv("PGPASSFILE");
    FILE *f = fmemopen(conninfo, sizeof conninfo - 1, "w");
    bool by_socket;

    if (f == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    snprintf(socket_path, sizeof socket_path, POSTGRESQL_SOCKETS "/.s.PGSQL.%s",
             setup_database_value(d, "port", "5432", value));
    by_socket = uses_socket_login(s, d, socket_path);
    /* d->settings override these defaults. The port is explicit because the agent will not see our PGPORT, so
     * psql must not use it either. */
    fprintf(f, "port=5432 connect_timeout=30 %s", d->settings);
    if (setup_database_value(d, "passfile", NULL, value) != NULL)
        put_quoted(f, " passfile=", own_passfile != NULL ? own_passfile : "", "");
    put_quoted(f, " user=", s->options->admin != NULL ? s->options->admin : "postgres",
               by_socket ? " host=" POSTGRESQL_SOCKETS : "");
    fclose(f);
    return setup_run_program(s, by_socket ? argv : psql, script, e);
}

/* MariaDB */

/* An account is a user and a host, so an application's user stands for all accounts of that name. */
static void put_mariadb_applications(FILE *f, const struct setup *s)
{
    char list[SETUP_TEXT_SIZE], *rest = strcpy(list, s->applications);

    fputs("SET @applications = NULL;\n", f);
    while (rest != NULL) {
        put_quoted(f, "SET @name = ", textfile_trim(strsep(&rest, ",")), ";\n");
        fputs("SELECT CONCAT_WS(',', @applications, COALESCE(GROUP_CONCAT(QUOTE(user), '@', QUOTE(host)), "
              "QUOTE(@name)))\n"
              "INTO @applications FROM mysql.user WHERE BINARY user = @name;\n",
              f);
    }
}

static void put_mariadb_preamble(FILE *f, const struct setup *s, const struct setup_database *d,
                                 const char *password)
{
    char value[SETUP_TEXT_SIZE];
    const char *host = setup_database_value(d, "host", NULL, value);

    /* With this sql_mode, backslashes are escape characters, and a GRANT to an unknown user fails. */
    fputs("SET NAMES utf8mb4, sql_mode = 'NO_AUTO_CREATE_USER';\n", f);
    if (host != NULL && is_on_this_machine(d))
        put_quoted(f, "SET @host = IF(@@skip_name_resolve, ", strcmp(host, "::1") == 0 ? host : "127.0.0.1",
                   ", 'localhost');\n");
    else
        put_quoted(f, "SET @host = ", host != NULL ? "%" : "localhost", ";\n");
    put_quoted(f, "SET @agent = CONCAT(QUOTE(", setup_database_value(d, "user", SETUP_AGENT_ROLE, value),
               "), '@', QUOTE(@host));\n");
    put_quoted(f, "SET @databases = ", setup_database_value(d, "dbname", "", value), ";\n");
    put_mariadb_applications(f, s);
    put_quoted(f, "SET @secret = PASSWORD(", password, ");\n");
    fputs("EXECUTE IMMEDIATE CONCAT('CREATE USER IF NOT EXISTS ', @agent, ' IDENTIFIED BY PASSWORD ', "
          "QUOTE(@secret));\n\n",
          f);
}

struct client_command {
    const char *argv[32];
    char values[32][SETUP_TEXT_SIZE];
    size_t n;
};

/* Passes one of the database's settings on to the client. Returns whether it has a value. */
static bool pass_setting(struct client_command *c, const char *flag, const struct setup_database *d,
                         const char *keyword, const char *otherwise)
{
    const char *value = setup_database_value(d, keyword, otherwise, c->values[c->n]);

    if (value != NULL) {
        c->argv[c->n++] = flag;
        c->argv[c->n++] = value;
    }
    return value != NULL;
}

static bool is_switched_on(const struct setup_database *d, const char *keyword, bool fallback)
{
    char value[SETUP_TEXT_SIZE];
    bool is_on = fallback;

    if (setup_database_value(d, keyword, NULL, value) != NULL)
        conf_value_set(&(struct conf_key){.name = keyword, .type = CONF_BOOL, .target = &is_on}, NULL, value,
                       NULL);
    return is_on;
}

/* Passes the address and TLS settings to the mariadb client, so that it connects as securely as the agent. */
static void pass_network_settings(struct client_command *c, const struct setup_database *d)
{
    bool has_authority = pass_setting(c, "--ssl-ca", d, "ssl-ca", NULL);
    bool has_certificate = pass_setting(c, "--ssl-cert", d, "ssl-cert", NULL);

    pass_setting(c, "--ssl-key", d, "ssl-key", NULL);
    if (has_authority || has_certificate || is_switched_on(d, "ssl", false))
        c->argv[c->n++] = is_switched_on(d, "ssl-verify", true) ? "--ssl-verify-server-cert" : "--ssl";
    pass_setting(c, "--host", d, "host", NULL);
    pass_setting(c, "--port", d, "port", "3306");
    c->argv[c->n++] = "--protocol=tcp";
}

static int run_mariadb(const struct setup *s, const struct setup_database *d, FILE *script, struct tx_error *e)
{
    struct client_command c = {.argv = {"mariadb", "-N", "--connect-timeout=30", "--user",
                                        s->options->admin != NULL ? s->options->admin : "root"},
                               .n = 5};
    char port[SETUP_TEXT_SIZE];
    bool by_socket = strcmp(setup_database_value(d, "port", "3306", port), "3306") == 0 &&
                     uses_socket_login(s, d, MARIADB_SOCKET);

    pass_setting(&c, "--database", d, "dbname", NULL);
    by_socket = pass_setting(&c, "--socket", d, "unix_socket", by_socket ? MARIADB_SOCKET : NULL);
    if (by_socket)
        c.argv[c.n++] = "--protocol=socket";
    else
        pass_network_settings(&c, d);
    /* Unlike psql, the mariadb client prompts for a password only with --password. */
    if ((!by_socket || !s->is_system || s->options->admin != NULL) && isatty(STDIN_FILENO) &&
        getenv("MYSQL_PWD") == NULL)
        c.argv[c.n++] = "--password";
    return setup_run_program(s, c.argv, script, e);
}

/* Running the script */

static int put_script(FILE *f, const struct setup *s, const struct setup_database *d, struct tx_error *e)
{
    char password[SETUP_PASSWORD_SIZE], path[PATH_MAX];
    FILE *installed;
    bool has_failed;

    if (setup_find_file("../share/assent/sql", "../../sql",
                        d->is_mariadb ? "setup-mariadb.sql" : "setup-postgresql.sql", path, e) != TX_OK ||
        setup_load_password(s, d, password, e) != TX_OK)
        return e->code;
    installed = fopen(path, "re");
    if (installed == NULL)
        return err_set(e, TX_EIO, "cannot read %s: %s", path, strerror(errno));
    fprintf(f, "-- Resource %s: run this with %s as a superuser, in %s\n", d->name,
            d->is_mariadb ? "mariadb" : "psql", d->settings);
    (d->is_mariadb ? put_mariadb_preamble : put_postgresql_preamble)(f, s, d, password);
    for (int c; (c = fgetc(installed)) != EOF;)
        fputc(c, f);
    has_failed = ferror(installed) || fflush(f) != 0 || ferror(f);
    fclose(installed);
    return has_failed ? err_set(e, TX_EIO, "cannot write the SQL for %s: %s", d->name, strerror(errno)) : TX_OK;
}

int setup_prepare_database(const struct setup *s, const struct setup_database *d, struct tx_error *e)
{
    struct tx_error cause;
    FILE *script;
    int rc;

    if (s->options->print_sql)
        return put_script(stdout, s, d, e);
    script = tmpfile();
    if (script == NULL)
        return err_set(e, TX_EIO, "cannot create a temporary file: %s", strerror(errno));
    fprintf(s->progress, "Preparing %s\n", d->name);
    rc = put_script(script, s, d, e);
    rewind(script);
    if (rc == TX_OK && (d->is_mariadb ? run_mariadb : run_psql)(s, d, script, &cause) != TX_OK)
        rc = err_set(
            e, cause.code,
            "%s: %s. Check --database, --applications and --admin, and run setup again; or use --print-sql",
            d->name, cause.msg);
    fclose(script);
    return rc;
}
