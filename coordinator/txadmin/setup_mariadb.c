/* setup_mariadb: reads a MariaDB server's settings as the agent will, and runs the mariadb client on exactly
 * that server. See setup.h. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "coordinator/txadmin/setup.h"
#include "participant/mariadb/settings.h"

#define MARIADB_SOCKET "/run/mysqld/mysqld.sock" /* where Debian's server has its socket */

enum { USUAL_PORT = 3306 };

/* Settings */

int setup_read_mariadb(struct setup_database *d, const char *text, struct tx_error *e)
{
    char keyword[PAIR_KEYWORD_SIZE], value[PAIR_VALUE_SIZE];
    FILE *f = fmemopen(d->settings, sizeof d->settings, "w");
    struct maria_settings m;
    int rc = TX_OK;

    if (f == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    while (rc == TX_OK && text[strspn(text, " \t\n")] != '\0') {
        if (pair_read(&text, keyword, value))
            setup_put_setting(f, keyword, value);
        else
            rc =
                err_set(e, TX_EINVAL, "write the settings as keyword=value, as in host=localhost dbname=stock");
    }
    if (setup_close_text(f, sizeof d->settings, e) != TX_OK || rc != TX_OK)
        return e->code;
    snprintf(d->resolved, sizeof d->resolved, "user=" SETUP_AGENT_ROLE " %s", d->settings);
    rc = rm_mariadb_settings_parse(&m, d->resolved, e);
    if (rc == TX_OK && m.dbname != NULL && strchr(m.dbname, ',') != NULL)
        rc = err_set(e, TX_EINVAL, "a MariaDB dbname must not contain a comma");
    if (rc == TX_OK && m.passfile != NULL)
        rc = rm_mariadb_settings_password(&m, d->password, e);
    rm_mariadb_settings_release(&m);
    return rc;
}

/* The client. It must not read option files: they can name another server, or change how the script runs. */

struct client_options {
    const char *argv[32];
    size_t n;
    char port[8], password[SETUP_TEXT_SIZE], certificate[SETUP_TEXT_SIZE], key[SETUP_TEXT_SIZE];
};

/* Does nothing if the value is NULL or empty. */
static void pass_option(struct client_options *c, const char *flag, const char *value)
{
    if (value == NULL || *value == '\0')
        return;
    c->argv[c->n++] = flag;
    c->argv[c->n++] = value;
}

static void take_option(const char *line, const char *prefix, char out[SETUP_TEXT_SIZE])
{
    for (; *prefix != '\0'; prefix++, line++) {
        if (*line != *prefix && !(*line == '_' && *prefix == '-'))
            return;
    }
    snprintf(out, SETUP_TEXT_SIZE, "%.*s", (int)strcspn(line, "\n"), line);
}

/* Takes the administrator's password and certificate from the option files. If that fails, the login does
 * without them. */
static void read_option_files(struct client_options *c)
{
    FILE *f = setup_capture_program((const char *const[]){"my_print_defaults", "client", "client-server",
                                                          "client-mariadb", "mysql", "mariadb-client", NULL});
    char line[SETUP_TEXT_SIZE];

    if (f == NULL)
        return;
    while (fgets(line, sizeof line, f) != NULL) {
        take_option(line, "--password=", c->password);
        take_option(line, "--ssl-cert=", c->certificate);
        take_option(line, "--ssl-key=", c->key);
    }
    fclose(f);
}

/* Without verification, the client falls back to clear text. The agent does not. */
static const char is_encrypted[] =
    "IF (SELECT variable_value = '' FROM information_schema.session_status WHERE variable_name = 'SSL_CIPHER')"
    " THEN SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'the settings require TLS, but the server has none'; END "
    "IF";

/* A container or a tunnel may have the port, while the server behind the socket does not listen on it. */
static const char has_usual_port[] =
    "IF @@skip_networking OR @@port <> 3306 OR COALESCE(@@bind_address, '') NOT RLIKE"
    " '(^|,)([*]|localhost|0[.]0[.]0[.]0|127[.]0[.]0[.]1|::1?)?(,|$)' THEN SIGNAL SQLSTATE '45000' SET "
    "MESSAGE_TEXT ="
    " 'the server at " MARIADB_SOCKET
    " does not listen on localhost:3306. To log in over TCP, add --admin USER';"
    " END IF";

/* Makes the client connect as the agent does, and as securely. */
static void pass_connection(struct client_options *c, const struct maria_settings *m)
{
    snprintf(c->port, sizeof c->port, "%u", m->port);
    pass_option(c, "--host", m->host);
    pass_option(c, "--port", m->host != NULL ? c->port : NULL);
    pass_option(c, "--socket", m->unix_socket);
    pass_option(c, "--protocol", m->host != NULL ? "tcp" : "socket");
    if (m->tls) {
        c->argv[c->n++] = "--ssl";
        pass_option(c, "--ssl-ca", m->ssl_ca);
        pass_option(c, "--ssl-cert", m->ssl_cert != NULL ? m->ssl_cert : c->certificate);
        pass_option(c, "--ssl-key", m->ssl_cert != NULL ? m->ssl_key : c->key);
        pass_option(c, "--init-command", is_encrypted);
    }
    c->argv[c->n++] =
        m->ssl_verify && m->ssl_ca != NULL ? "--ssl-verify-server-cert" : "--skip-ssl-verify-server-cert";
}

static int run_client(const struct setup *s, const struct maria_settings *m, FILE *script, struct tx_error *e)
{
    struct client_options c = {.argv = {"mariadb", "--no-defaults", "-N", "--connect-timeout=30"}, .n = 4};
    bool by_socket = m->host != NULL && setup_is_loopback(m->host) && m->port == USUAL_PORT &&
                     setup_may_use_socket(s, MARIADB_SOCKET);
    bool needs_no_password = by_socket || (m->host == NULL && s->is_system && s->options->admin == NULL);
    bool has_password = getenv("MYSQL_PWD") != NULL;
    int rc;

    read_option_files(&c);
    pass_option(&c, "--user", s->options->admin != NULL ? s->options->admin : "root");
    pass_option(&c, "--database", m->dbname);
    if (by_socket) {
        pass_option(&c, "--socket", MARIADB_SOCKET);
        pass_option(&c, "--protocol", "socket");
        pass_option(&c, "--init-command", has_usual_port);
    } else {
        pass_connection(&c, m);
    }
    /* Unlike psql, the mariadb client prompts for a password only with --password. */
    if (!has_password && !needs_no_password && isatty(STDIN_FILENO))
        c.argv[c.n++] = "--password";
    else if (!has_password && *c.password != '\0' && setenv("MYSQL_PWD", c.password, 1) != 0)
        return err_set(e, TX_ENOMEM, "out of memory");
    rc = setup_run_program(s, c.argv, script, e);
    if (!has_password)
        unsetenv("MYSQL_PWD");
    return rc;
}

int setup_run_mariadb(const struct setup *s, const struct setup_database *d, FILE *script, struct tx_error *e)
{
    struct maria_settings m;
    int rc = rm_mariadb_settings_parse(&m, d->resolved, e);

    if (rc == TX_OK)
        rc = run_client(s, &m, script, e);
    rm_mariadb_settings_release(&m);
    return rc;
}
