/* postgresql: reads a PostgreSQL database's settings as the agent will, and runs psql on exactly that
 * database. */
#include <gnutls/crypto.h>
#include <libpq-fe.h>
#include <pwd.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "coordinator/txadmin/setup/setup.h"
#include "libtx/shared/db/postgresql.h"
#include "libtx/shared/util/secret_file.h"
#include "participant/postgresql/settings.h"

#define POSTGRESQL_SOCKETS "/var/run/postgresql" /* where Debian's servers have their sockets */

enum { ROLE_NAME_LIMIT = 63 };
enum { SCRAM_ROUNDS = 4096, SCRAM_SALT_SIZE = 16, SCRAM_KEY_SIZE = crypto_auth_hmacsha256_BYTES };

/* Settings */

/* Returns the home directory of the user that systemd runs the agent as, or NULL if the agent will run as the
 * user who runs setup. */
static const char *agent_home(const struct setup *s)
{
    const struct passwd *user = s->is_system ? getpwuid(s->agent.uid) : NULL;

    return user != NULL ? user->pw_dir : NULL;
}

/* Checks the service with an attempt to connect, because PQconndefaults() ignores errors in service files. The
 * attempt stops at the invalid sslmode, after libpq has read the service and before it connects. */
static int check_service(const char *service, struct tx_error *e)
{
    PGconn *none = PQconnectStartParams((const char *const[]){"service", "sslmode", NULL},
                                        (const char *const[]){service, "invalid", NULL}, 0);
    PQconninfoOption *options = PQconninfo(none);
    char why[256];
    bool is_read = false;

    pg_join_lines(why, sizeof why, PQerrorMessage(none));
    for (const PQconninfoOption *o = options; o != NULL && o->keyword != NULL; o++)
        is_read = is_read || (strcmp(o->keyword, "sslmode") == 0 && o->val != NULL);
    if (!is_read)
        err_set(e, TX_EINVAL, "%s. The agent reads .pg_service.conf in its user's home, and the system's file",
                why);
    PQconninfoFree(options);
    PQfinish(none);
    return is_read ? TX_OK : TX_EINVAL;
}

struct variables {
    char texts[5][PATH_MAX], *list[6];
    size_t n;
};

static void add_variable(struct variables *v, const char *name, const char *value)
{
    if (value == NULL)
        return;
    snprintf(v->texts[v->n], sizeof v->texts[v->n], "%s=%s", name, value);
    v->list[v->n] = v->texts[v->n];
    v->n++;
}

/* Writes the settings that the agent's libpq will take from the service and from our default for the user. */
static int put_agent_defaults(FILE *f, const struct setup *s, const char *service, struct tx_error *e)
{
    struct variables agents = {0};
    char **own = environ;
    PQconninfoOption *defaults;
    int rc;

    add_variable(&agents, "PGUSER", SETUP_AGENT_ROLE);
    add_variable(&agents, "PGSERVICE", service);
    add_variable(&agents, "HOME", s->is_system ? agent_home(s) : getenv("HOME"));
    add_variable(&agents, "PGSERVICEFILE", s->is_system ? NULL : getenv("PGSERVICEFILE"));
    add_variable(&agents, "PGSYSCONFDIR", s->is_system ? NULL : getenv("PGSYSCONFDIR"));
    environ = agents.list;
    rc = service != NULL ? check_service(service, e) : TX_OK;
    defaults = PQconndefaults();
    environ = own;
    if (defaults == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    for (const PQconninfoOption *o = defaults; o->keyword != NULL; o++) {
        if (o->val != NULL && (o->compiled == NULL || strcmp(o->val, o->compiled) != 0))
            setup_put_pair(f, o->keyword, o->val);
    }
    PQconninfoFree(defaults);
    return rc;
}

/* Lets libpq find the agent's line in its passfile, with an attempt that stops as in check_service(). Leaves
 * the password empty if there is no such line. */
static int read_passfile(struct setup_database *d, struct tx_error *e)
{
    static const char *const keywords[] = {"passfile", "host", "hostaddr", "port",
                                           "dbname",   "user", "sslmode",  NULL};
    char texts[6][SETUP_TEXT_SIZE], *nothing = NULL, **own = environ;
    const char *values[8] = {[6] = "invalid"};
    PGconn *none;
    int rc;

    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
        values[i] = setup_database_value(d, keywords[i], NULL, texts[i]);
    if (values[0] == NULL)
        return TX_OK;
    environ = &nothing; /* PGPASSWORD is the administrator's */
    none = PQconnectStartParams(keywords, values, 0);
    environ = own;
    rc = password_copy(PQpass(none), d->password, e);
    PQfinish(none);
    return rc == TX_OK ? rc : err_wrap(e, rc, "passfile");
}

static int resolve_settings(const struct setup *s, struct setup_database *d, struct tx_error *e)
{
    char service[SETUP_TEXT_SIZE], user[SETUP_TEXT_SIZE], dbname[SETUP_TEXT_SIZE], path[SETUP_TEXT_SIZE];
    const char *named = setup_find_pair(d->settings, "service", NULL, service);
    FILE *f = fmemopen(d->resolved, sizeof d->resolved, "w");
    int rc;

    if (f == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    rc = put_agent_defaults(f, s, named, e);
    fprintf(f, " %s", d->settings);
    if (setup_close_text(f, sizeof d->resolved, rc == TX_OK ? e : NULL) != TX_OK || rc != TX_OK)
        return e->code;
    /* Require a dbname with the agent's role, because libpq would take the role's name for the database. */
    if (setup_database_value(d, "dbname", NULL, dbname) == NULL &&
        strcmp(setup_database_value(d, "user", SETUP_AGENT_ROLE, user), SETUP_AGENT_ROLE) == 0)
        return err_set(e, TX_EINVAL, "the settings need a dbname, as in " SETUP_EXAMPLE);
    if (setup_database_value(d, "password_file", NULL, path) != NULL)
        return secret_file_read_password(path, d->password, sizeof d->password, e);
    if (setup_database_value(d, "password", NULL, d->password) == NULL)
        return read_passfile(d, e);
    return TX_OK;
}

static int put_settings(struct setup_database *d, const struct pg_settings *split, struct tx_error *e)
{
    char *why = NULL;
    PQconninfoOption *given = PQconninfoParse(split->conninfo, &why);
    FILE *f;

    if (given == NULL) {
        err_set(e, TX_EINVAL, "%.*s. Write the settings as keyword=value, or as a URI",
                why != NULL ? (int)strcspn(why, "\n") : 0, why != NULL ? why : "");
        PQfreemem(why);
        return TX_EINVAL;
    }
    f = fmemopen(d->settings, sizeof d->settings, "w");
    for (const PQconninfoOption *o = given; f != NULL && o->keyword != NULL; o++) {
        if (o->val != NULL)
            setup_put_setting(f, o->keyword, o->val);
    }
    PQconninfoFree(given);
    if (f == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    if (*split->password_file != '\0')
        setup_put_setting(f, "password_file", split->password_file);
    if (*split->never_promoted != '\0')
        setup_put_setting(f, "never_promoted", split->never_promoted);
    if (*split->witness != '\0')
        setup_put_setting(f, "witness", split->witness);
    if (*split->keepalive != '\0')
        setup_put_setting(f, "keepalive", split->keepalive);
    if (split->assume_durable)
        setup_put_setting(f, "assume_durable", "on");
    return setup_close_text(f, sizeof d->settings, e);
}

static int read_settings(const struct setup *s, struct setup_database *d, const char *text, struct tx_error *e)
{
    struct pg_settings split;
    int rc = rm_pg_settings_load(&split, text, e);

    if (rc == TX_OK)
        rc = put_settings(d, &split, e);
    rm_pg_settings_release(&split);
    return rc == TX_OK ? resolve_settings(s, d, e) : rc;
}

/* The script's preamble */

static void put_base64(FILE *f, const uint8_t *bytes, size_t n, const char *after)
{
    char text[2 * SCRAM_KEY_SIZE];

    fprintf(f, "%s%s", sodium_bin2base64(text, sizeof text, bytes, n, sodium_base64_VARIANT_ORIGINAL), after);
}

/* Writes the password as the server stores it, which keeps it out of the server's log and of printed SQL. libpq
 * can compute this form only with a connection, and --print-sql has none. */
static void put_scram_secret(FILE *f, const char *password)
{
    uint8_t salt[SCRAM_SALT_SIZE], salted[SCRAM_KEY_SIZE], client[SCRAM_KEY_SIZE], stored[SCRAM_KEY_SIZE],
        server[SCRAM_KEY_SIZE];
    const gnutls_datum_t key = {(uint8_t *)(uintptr_t)password, (unsigned)strlen(password)};

    randombytes_buf(salt, sizeof salt);
    if (gnutls_pbkdf2(GNUTLS_MAC_SHA256, &key, &(gnutls_datum_t){salt, sizeof salt}, SCRAM_ROUNDS, salted,
                      sizeof salted) != 0) {
        /* Stop the script before it creates a role with a wrong password. */
        fputs("DO $$ BEGIN RAISE 'txadmin cannot hash the password with GnuTLS'; END $$;\n", f);
        return;
    }
    crypto_auth_hmacsha256(client, (const uint8_t *)"Client Key", strlen("Client Key"), salted);
    crypto_auth_hmacsha256(server, (const uint8_t *)"Server Key", strlen("Server Key"), salted);
    crypto_hash_sha256(stored, client, sizeof client);
    fprintf(f, "\\set secret 'SCRAM-SHA-256$%d:", SCRAM_ROUNDS);
    put_base64(f, salt, sizeof salt, "$");
    put_base64(f, stored, sizeof stored, ":");
    put_base64(f, server, sizeof server, "'\n");
}

/* Sets is_taken if the role has rights only in other databases, and for other applications than ours. With the
 * same ones, a second role would separate nothing. */
static const char is_taken_sql[] =
    "WITH agent AS (SELECT oid FROM pg_roles WHERE rolname = :'agent'),\n"
    "     ours AS (SELECT oid FROM pg_roles\n"
    "              WHERE rolname IN (SELECT trim(a) FROM unnest(string_to_array(:'applications', ',')) AS "
    "a)),\n"
    "     theirs AS (SELECT roleid AS oid FROM pg_auth_members WHERE member IN (TABLE agent))\n"
    "SELECT coalesce(bool_and(datname <> current_database()), false) AND (\n"
    "           EXISTS (TABLE ours EXCEPT TABLE theirs) OR\n"
    "           EXISTS (SELECT oid FROM pg_roles JOIN theirs USING (oid) WHERE rolcanlogin EXCEPT TABLE "
    "ours))\n"
    "       AS is_taken\n"
    "FROM pg_shdepend JOIN pg_database d ON d.oid = dbid WHERE deptype = 'a' AND refobjid IN (TABLE agent)\n"
    "\\gset\n";

static void put_own_role(FILE *f, const struct setup *s, const struct setup_database *d)
{
    char name[SETUP_TEXT_SIZE];

    fprintf(f, "%s\\if :is_taken\n", is_taken_sql);
    if (setup_name_own_user(s, d, ROLE_NAME_LIMIT, name) != NULL)
        setup_put_quoted(f, "\\set agent ", name, "\n\\echo " SETUP_OWN_USER "\n");
    else
        fputs("DO $$ BEGIN RAISE '" SETUP_USER_IS_TAKEN "'; END $$;\n", f);
    fputs("\\endif\n", f);
}

static void put_preamble(FILE *f, const struct setup *s, const struct setup_database *d, const char *password)
{
    char value[SETUP_TEXT_SIZE];

    fputs("\\set ON_ERROR_STOP on\nSET search_path = pg_catalog, pg_temp;\n", f);
    setup_put_quoted(f, "\\set agent ", setup_database_value(d, "user", SETUP_AGENT_ROLE, value), "\n");
    setup_put_quoted(f, "\\set applications ", s->applications, "\n");
    if (setup_may_change_user(d))
        put_own_role(f, s, d);
    if (setup_database_value(d, "keepalive", NULL, value) != NULL)
        setup_put_quoted(f, "\\set keepalive ", value, "\n");
    if (setup_database_value(d, "witness", NULL, value) != NULL)
        setup_put_quoted(f, "\\set witness ", value, "\n");
    fprintf(f, "\\set regrant %s\n", s->options->regrant ? "on" : "off");
    put_scram_secret(f, password);
    fputs("SELECT format('CREATE ROLE %I LOGIN PASSWORD %L', :'agent', :'secret')\n"
          "WHERE NOT EXISTS (SELECT FROM pg_roles WHERE rolname = :'agent')\n\\gexec\n\n",
          f);
}

/* psql */

/* Whether the setting is a part of the agent's login, which the administrator cannot use. */
static bool is_agents_login(const char *keyword)
{
    if (strcmp(keyword, "sslcert") == 0 || strcmp(keyword, "sslkey") == 0)
        return getenv("PGSSLCERT") != NULL;
    return strcmp(keyword, "passfile") == 0 || strstr(keyword, "password") != NULL ||
           strstr(keyword, "secret") != NULL ||
           strcmp(keyword, "service") == 0; /* the service is resolved already, and may contain a password */
}

static bool is_unknown_to_libpq(const char *keyword)
{
    return strcmp(keyword, "never_promoted") == 0 || strcmp(keyword, "assume_durable") == 0 ||
           strcmp(keyword, "witness") == 0 || strcmp(keyword, "keepalive") == 0;
}

static void put_network_login(FILE *f, const struct setup *s, const struct setup_database *d)
{
    char keyword[PAIR_KEYWORD_SIZE], value[PAIR_VALUE_SIZE], authority[PATH_MAX];
    const char *home = agent_home(s), *rest = d->resolved;

    /* Set libpq's defaults first, or Debian's psql would choose its own host and port from ~/.postgresqlrc and
     * the local clusters. */
    fputs(" host='' port=5432", f);
    snprintf(authority, sizeof authority, "%s/.postgresql/root.crt", home != NULL ? home : "");
    if (home != NULL && access(authority, R_OK) == 0)
        setup_put_pair(f, "sslrootcert", authority);
    while (pair_read(&rest, keyword, value)) {
        if (!is_agents_login(keyword) && !is_unknown_to_libpq(keyword))
            setup_put_pair(f, keyword, value);
    }
}

/* Fails unless the server behind the socket listens on localhost. A container or a tunnel may have the port
 * instead. */
static const char listens_locally[] =
    "DO $$BEGIN IF pg_catalog.current_setting('listen_addresses') OPERATOR(pg_catalog.!~)"
    " '(^|,)\\s*(\\*|localhost|0\\.0\\.0\\.0|127\\.0\\.0\\.1|::1?)\\s*(,|$)' THEN RAISE"
    " 'the server in " POSTGRESQL_SOCKETS
    " does not listen on localhost. To log in over TCP, add --admin USER';"
    " END IF; END$$";

static int run_psql(const struct setup *s, struct setup_database *d, FILE *script, struct tx_error *e)
{
    char conninfo[2 * sizeof d->resolved], path[PATH_MAX], host[SETUP_TEXT_SIZE], address[SETUP_TEXT_SIZE],
        port[SETUP_TEXT_SIZE], user[SETUP_TEXT_SIZE], dbname[SETUP_TEXT_SIZE];
    const char *place =
        setup_database_value(d, "hostaddr", setup_database_value(d, "host", POSTGRESQL_SOCKETS, host), address);
    bool is_tcp = strcmp(place, POSTGRESQL_SOCKETS) != 0 && strcmp(place, "/run/postgresql") != 0, by_socket;
    FILE *f = fmemopen(conninfo, sizeof conninfo, "w");

    if (f == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    snprintf(path, sizeof path, POSTGRESQL_SOCKETS "/.s.PGSQL.%s",
             setup_database_value(d, "port", "5432", port));
    by_socket = (!is_tcp || setup_is_localhost(place)) && setup_may_use_socket(s, path);
    /* psql waits this long for each host of a list. */
    fputs(strchr(place, ',') != NULL ? "connect_timeout=10" : "connect_timeout=30", f);
    if (by_socket) {
        setup_put_pair(f, "host", POSTGRESQL_SOCKETS);
        setup_put_pair(f, "port", setup_database_value(d, "port", "5432", port));
    } else {
        put_network_login(f, s, d);
    }
    setup_put_pair(f, "dbname",
                   setup_database_value(d, "dbname", setup_database_value(d, "user", "", user), dbname));
    setup_put_pair(f, "user", s->options->admin != NULL ? s->options->admin : "postgres");
    if (setup_close_text(f, sizeof conninfo, e) != TX_OK)
        return e->code;
    if (!by_socket)
        return setup_run_client(s, d, (const char *const[]){"psql", "-XqAt", "-d", conninfo, NULL}, script, e);
    return setup_run_client(s, d,
                            (const char *const[]){"/sbin/runuser", "-u", "postgres", "--", "env", "--chdir=/",
                                                  "psql", "-XqAt", "-d", conninfo, "-vON_ERROR_STOP=1", "-c",
                                                  is_tcp ? listens_locally : ";", "-f-", NULL},
                            script, e);
}

static int prepare(const struct setup *s, struct setup_database *d, struct tx_error *e)
{
    return setup_run_script(s, d, &(struct setup_script){"psql", put_preamble, run_psql}, e);
}

static bool can_log_in(const struct setup_database *d)
{
    struct pg_settings settings;
    struct tx_error ignored;
    PGconn *conn = NULL;
    bool is_accepted;

    if (rm_pg_settings_load(&settings, d->resolved, &ignored) == TX_OK)
        conn = PQconnectdbParams((const char *const[]){"dbname", "password", "connect_timeout", NULL},
                                 (const char *const[]){settings.conninfo, d->password, "10", NULL}, 1);
    is_accepted = PQstatus(conn) == CONNECTION_OK;
    PQfinish(conn);
    rm_pg_settings_release(&settings);
    return is_accepted;
}

static const char *const server_variables[] = {
    "PGHOST",    "PGHOSTADDR", "PGPORT",    "PGDATABASE",           "PGUSER",
    "PGSERVICE", "PGCLUSTER",  "PGOPTIONS", "PGTARGETSESSIONATTRS", "PGLOADBALANCEHOSTS",
    NULL};
static const char *const login_variables[] = {"PGPASSWORD", "PGPASSFILE", "PGSSLCERT", "PGSSLKEY", NULL};

const struct setup_kind setup_postgresql = {
    .syntax = PAIRS_POSTGRESQL,
    .usual_port = 5432,
    .has_dbname = true,
    .has_direct_branches = true,
    .password_keyword = "passfile",
    .has_libpq_passfile = true,
    .server_variables = server_variables,
    .login_variables = login_variables,
    .read = read_settings,
    .can_log_in = can_log_in,
    .prepare = prepare,
};
