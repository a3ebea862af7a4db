/* setup_sql: prepares a database with its script from sql/. See setup.h.
 *
 * A preamble sets the script's variables and creates the agent's role with a password. An existing role keeps
 * its password, because another agent may be using it.
 */
#include <errno.h>
#include <sodium.h>
#include <string.h>

#include "coordinator/txadmin/setup.h"
#include "libtx/shared/util/textfile.h"

enum { SCRAM_ROUNDS = 4096, SCRAM_SALT_SIZE = 16, SCRAM_KEY_SIZE = crypto_auth_hmacsha256_BYTES };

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

/* MariaDB and MySQL */

/* An account is a user and a host, so an application's user stands for all accounts of that name. */
static void put_mariadb_applications(FILE *f, const struct setup *s)
{
    char list[SETUP_TEXT_SIZE], *rest = strcpy(list, s->applications);

    fputs("SET @applications = NULL;\n", f);
    while (rest != NULL) {
        put_quoted(f, "SET @name = ", textfile_trim(strsep(&rest, ",")), ";\n");
        fputs("SELECT CONCAT_WS(',', @applications, COALESCE(GROUP_CONCAT(QUOTE(user), '@', QUOTE(host)), "
              "QUOTE(@name)))\n"
              "INTO @applications FROM mysql.user WHERE CAST(user AS BINARY) = @name;\n",
              f);
    }
}

/* A hash keeps the password out of the binary log, but a server that validates passwords refuses hashes (1290).
 */
static const char create_mariadb_user[] =
    "DELIMITER //\n"
    "BEGIN NOT ATOMIC\n"
    "    DECLARE statement TEXT CHARACTER SET utf8mb4\n"
    "        DEFAULT CONCAT('CREATE USER IF NOT EXISTS ', @agent, ' IDENTIFIED BY ');\n"
    "    DECLARE EXIT HANDLER FOR 1819 SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT =\n"
    "        'The server''s password validation rejects the agent''s password. Write one that it accepts into "
    "'\n"
    "        'mariadb.pass in the node''s directory, or into your own passfile';\n"
    "    BEGIN\n"
    "        DECLARE EXIT HANDLER FOR 1290 EXECUTE IMMEDIATE CONCAT(statement, QUOTE(@password));\n"
    "        EXECUTE IMMEDIATE CONCAT(statement, 'PASSWORD ', QUOTE(PASSWORD(@password)));\n"
    "    END;\n"
    "END //\n"
    "DELIMITER ;\n\n";

/* MySQL writes only the password's hash to its binary log. But with IF NOT EXISTS and an existing user, 8.0
 * writes the password itself. */
static const char create_mysql_user[] =
    "SELECT IF(COUNT(*) > 0, 'DO 0', CONCAT('CREATE USER ', @agent, ' IDENTIFIED BY ', QUOTE(@password)))\n"
    "INTO @statement FROM mysql.user WHERE CAST(CONCAT(QUOTE(user), '@', QUOTE(host)) AS BINARY) = @agent;\n"
    "PREPARE create_user FROM @statement;\n"
    "EXECUTE create_user;\n"
    "DEALLOCATE PREPARE create_user;\n\n";

/* Stops the script on the other server, before it changes anything. */
static void put_kind_check(FILE *f, const struct setup_database *d)
{
    bool is_mysql = d->dialect == &dialect_mysql;
    const struct mariadb_dialect *other = is_mysql ? &dialect_mariadb : &dialect_mysql;

    fprintf(f, "%s SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'This server is %s. Write %s as the kind' */;\n",
            is_mysql ? SETUP_ONLY_MARIADB : SETUP_ONLY_MYSQL, other->name, other->kind);
}

static void put_mariadb_preamble(FILE *f, const struct setup *s, const struct setup_database *d,
                                 const char *password)
{
    char value[SETUP_TEXT_SIZE];
    const char *host = setup_database_value(d, "host", NULL, value);
    bool is_mysql = d->dialect == &dialect_mysql;

    put_kind_check(f, d);
    /* With this sql_mode, backslashes are escape characters, and a GRANT to an unknown user fails. */
    fprintf(f, "SET NAMES utf8mb4, sql_mode = '%s';\n", is_mysql ? "" : "NO_AUTO_CREATE_USER");
    if (host != NULL && setup_is_loopback(host))
        put_quoted(f, "SET @host = IF(@@skip_name_resolve, ", strcmp(host, "::1") == 0 ? host : "127.0.0.1",
                   ", 'localhost');\n");
    else
        put_quoted(f, "SET @host = ", host != NULL ? "%" : "localhost", ";\n");
    put_quoted(f, "SET @agent = CONCAT(QUOTE(", setup_database_value(d, "user", SETUP_AGENT_ROLE, value),
               "), '@', QUOTE(@host));\n");
    put_quoted(f, "SET @databases = ", setup_database_value(d, "dbname", "", value), ";\n");
    put_mariadb_applications(f, s);
    put_quoted(f, "SET @password = ", password, ";\n");
    fputs(is_mysql ? create_mysql_user : create_mariadb_user, f);
}

/* Running the script */

static int put_script(FILE *f, const struct setup *s, const struct setup_database *d, struct tx_error *e)
{
    char password[SETUP_PASSWORD_SIZE], name[sizeof d->kind + sizeof "setup-.sql"], path[PATH_MAX];
    FILE *installed;
    bool has_failed;

    snprintf(name, sizeof name, "setup-%s.sql", d->kind);
    if (setup_find_file("../share/assent/sql", "../../sql", name, path, e) != TX_OK ||
        (*d->password == '\0' && setup_load_password(s, d, password, e) != TX_OK))
        return e->code;
    installed = fopen(path, "re");
    if (installed == NULL)
        return err_set(e, TX_EIO, "cannot read %s: %s", path, strerror(errno));
    fprintf(f, "-- Resource %s: run this with %s as a superuser, in %s\n", d->name,
            d->dialect != NULL ? d->kind : "psql", d->settings);
    (d->dialect != NULL ? put_mariadb_preamble
                        : put_postgresql_preamble)(f, s, d, *d->password != '\0' ? d->password : password);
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
    if (rc == TX_OK && (d->dialect != NULL ? setup_run_mariadb : setup_run_psql)(s, d, script, &cause) != TX_OK)
        rc = err_set(e, cause.code,
                     "%s: %s. Correct that and run setup again. If the cause is unclear, check --database, "
                     "--applications and --admin, or use --print-sql",
                     d->name, cause.msg);
    fclose(script);
    return rc;
}
