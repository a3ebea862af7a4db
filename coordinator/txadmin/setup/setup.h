/* setup: the parts of the command setup, which turns a fresh installation into a working single node.
 *
 * Every step keeps what an earlier run has made, so the operator can repeat the command after a failure, or to
 * add a database. Functions that return an int return 0, or an error code with the cause and the remedy in `e`.
 */
#ifndef ASSENT_TXADMIN_SETUP_H
#define ASSENT_TXADMIN_SETUP_H

#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/types.h>

#include "coordinator/txadmin/txadmin.h"
#include "libtx/shared/db/kind.h"
#include "libtx/shared/net/keys.h"
#include "libtx/shared/util/conninfo.h"
#include "libtx/shared/util/textfile.h"
#include "participant/settings/pairs.h"
#include "participant/settings/password.h"

enum {
    SETUP_DIRECTORY_LIMIT = 255, /* longest path of the node's directory, in bytes */
    SETUP_KIND_SIZE = 16,
    SETUP_START_TIMEOUT_MS = 60000,
    SETUP_TEXT_SIZE = PAIR_VALUE_SIZE,         /* buffer size for an option, a typed answer or a setting */
    SETUP_SETTINGS_SIZE = 8 * SETUP_TEXT_SIZE, /* for all settings of a database */
};

#define SETUP_SYSTEM_DIRECTORY "/etc/assent"
#define SETUP_AGENT_ROLE "assent_agent"
#define SETUP_EXAMPLE "'bank_a postgresql host=localhost dbname=bank'"

/* What setup does if its usual user serves other applications on a database's server. */
enum setup_user_rule {
    SETUP_USER_GIVEN, /* nothing, because the operator has named the user */
    SETUP_USER_FREE,  /* it creates another */
    SETUP_USER_BOUND, /* it refuses, because the operator's files for the login may suit only the usual user */
};

struct setup_database {
    char name[NAME_LIMIT + 1];
    const struct resource_kind *kind;
    const struct setup_kind *steps;
    enum setup_user_rule user_rule;
    char password_file[NAME_LIMIT +
                       sizeof ".pass"]; /* in the node's directory; the agent's password, if setup creates it */
    char settings[SETUP_SETTINGS_SIZE]; /* the operator's connection settings, as keyword=value pairs */
    char resolved[SETUP_SETTINGS_SIZE +
                  2 * SETUP_TEXT_SIZE]; /* the same after their defaults: the user, and a PostgreSQL service */
    char password[PASSWORD_SIZE];       /* from the settings, the service or the passfile; may be empty */
};

struct setup_owner {
    uid_t uid;
    gid_t gid;
};

/* With this owner, a file stays with the user who runs setup. */
#define SETUP_SAME_OWNER ((struct setup_owner){(uid_t)-1, (gid_t)-1})

struct setup {
    const struct arguments *arguments;
    const struct setup_options *options;
    bool is_system;                            /* the node uses /etc/assent and systemd */
    char directory[SETUP_DIRECTORY_LIMIT + 1]; /* an absolute path */
    /* The node belongs to txadmin dev: its daemons end with this process, and app.key also suits txadmin. */
    bool is_temporary;
    bool keeps_agent;     /* a running agent has seen all its files, and need not restart */
    bool skips_readiness; /* a start does not wait, because a node without a leader never becomes ready */
    struct setup_owner coordinator, agent, person;
    struct setup_database databases[SETUP_DATABASE_LIMIT];
    size_t n_databases;
    char resources[KEY_GRANT_LIMIT + 1]; /* the databases' names, separated by commas */
    char applications[SETUP_TEXT_SIZE];
    FILE *progress; /* for progress messages: stdout, or stderr if stdout carries JSON or SQL */
    unsigned start_timeout_ms;
};

struct setup_setting {
    const char *file, *key, *value; /* a NULL value is skipped */
};

/* How txadmin reaches the node. `arguments` points into the other fields. */
struct setup_access {
    char address[2 * SETUP_TEXT_SIZE], identity[PATH_MAX], keys[PATH_MAX];
    struct arguments arguments;
};

/* What setup does for one kind of database. The functions may change the environment, so no other thread may
 * run yet. */
struct setup_kind {
    enum pairs_syntax syntax;
    /* For the settings that setup suggests on a terminal. */
    unsigned usual_port;
    bool has_dbname;

    bool has_direct_branches; /* applications connect to the server themselves, so their users need rights */
    const char *password_keyword; /* the setting that names the agent's password file */
    bool has_libpq_passfile;      /* that file has libpq's format, and not only the password */
    /* For setup_forget_servers() and setup_forget_logins(). Each list ends with NULL, and may be NULL. */
    const char *const *server_variables, *const *login_variables;

    /* Fills in the database's settings, resolved settings and password from the operator's text. */
    int (*read)(const struct setup *s, struct setup_database *d, const char *text, struct tx_error *e);
    /* Creates the agent's user and whatever else the server needs, or prints the commands for that. May add
     * a user to the settings. */
    int (*prepare)(const struct setup *s, struct setup_database *d, struct tx_error *e);
    /* Logs in as the agent with d->password. Returns false after any failure, not only a wrong password. */
    bool (*can_log_in)(const struct setup_database *d);
};

#define SETUP_DECLARE_KIND(name) extern const struct setup_kind setup_##name;
KIND_DATABASES(SETUP_DECLARE_KIND, , )

/* setup.c */

/* Runs the command, if it has neither --group nor --join. */
enum exit_status setup_single_node(const struct arguments *a);
/* Checks the general options, and fills in a zeroed `s`. From then on, cJSON's allocations cannot fail. */
int setup_begin(struct setup *s, const struct arguments *a, struct tx_error *e);
/* Runs doctor on the running node, and says how to use the node. */
enum exit_status setup_report(const struct setup *s, const struct arguments *node);

/* kinds.c */

/* Returns NULL if setup does not know a kind of this name. */
const struct setup_kind *setup_find_kind(const char *name);
/* Returns the name of the kind that setup suggests. */
const char *setup_default_kind(void);
/* Removes the environment variables that could lead a client or the agent to another server or database. */
void setup_forget_servers(void);
/* Removes those with the administrator's credentials, which an agent that setup starts would inherit. */
void setup_forget_logins(void);

/* plan.c: the databases and applications to set up */

/* Adds the value of one --database to a struct setup_options; the callback of a CONF_EACH option. */
int setup_collect_database(void *options, const char *rest, const char *value, struct tx_error *e);
/* Fills in the databases and applications from the options, and asks on a terminal for what is missing. */
int setup_read_plan(struct setup *s, struct tx_error *e);
/* These add one database, for which there must be room. `text` is "NAME KIND SETTINGS". */
int setup_read_database(struct setup *s, const char *text, struct tx_error *e);
int setup_add_database(struct setup *s, const struct setup_database *d, struct tx_error *e);

/* merge.c */

/* Returns the given settings as text, together with those that the database already has in the agent's file.
 * Prints which of those stay and go. The caller frees *out. */
int setup_merge_settings(const struct setup *s, const struct setup_database *d, const struct pairs *given,
                         char **out, struct tx_error *e);

/* conninfo.c: connection settings */

/* Returns the keyword's last value in `out`, or `otherwise` if that is missing or empty. */
const char *setup_find_pair(const char *pairs, const char *keyword, const char *otherwise,
                            char out[SETUP_TEXT_SIZE]);
/* The same for the settings with which the agent will connect. */
const char *setup_database_value(const struct setup_database *d, const char *keyword, const char *otherwise,
                                 char out[SETUP_TEXT_SIZE]);
void setup_put_pair(FILE *f, const char *keyword, const char *value);
/* Like setup_put_pair(), but makes a file's name absolute, because the agent has another working directory. */
void setup_put_setting(FILE *f, const char *keyword, const char *value);
/* Writes each of d->settings after a blank, except for passwords. */
void setup_print_settings(FILE *f, const struct setup_database *d);
/* Copies the operator's settings into d->settings as pairs, and with the agent's user into d->resolved. */
int setup_copy_pairs(struct setup_database *d, const char *text, struct tx_error *e);
/* Terminates the text and closes a stream from fmemopen(). Fails if the text did not fit into its `size`. */
int setup_close_text(FILE *f, size_t size, struct tx_error *e);
bool setup_names_file(const char *keyword, const char *value);
/* Splits "KIND SETTINGS", and returns the settings. */
const char *setup_split_kind(const char *line, char kind[SETUP_KIND_SIZE]);
/* `p` must be zeroed. Release it also after an error. */
int setup_parse_settings(struct pairs *p, const char *kind, const char *text, struct tx_error *e);
/* Whether the host is localhost or one of its two addresses. Another loopback address does not count, because
 * it may lead to another server than the local socket does. */
bool setup_is_localhost(const char *host);
/* Whether to log in through the socket of a local server. In a default installation the superuser has no other
 * way in. */
bool setup_may_use_socket(const struct setup *s, const char *path);

/* files.c: the node's directory. `name` is a file in it. */

/* Checks that a value fits into a settings file. `what` names it in the message. */
int setup_check_text(const char *what, const char *text, struct tx_error *e);
/* The same for text from setup_put_pair(), which may also contain double quotes. */
int setup_check_pairs(const char *what, const char *text, struct tx_error *e);
/* The same without the limit on the length. */
int setup_check_characters(const char *what, const char *text, struct tx_error *e);
/* Writes the text in single quotes, as libpq's settings, psql's \set and MariaDB read it. */
void setup_quote(FILE *f, const char *text);
const char *setup_path(const struct setup *s, const char *name, char out[PATH_MAX]);
bool setup_has_file(const struct setup *s, const char *name);
/* Replaces the file atomically and durably. An existing file keeps its owner and mode, and with the same
 * content also its times. */
int setup_write_file(const struct setup *s, const char *name, const char *text, mode_t mode,
                     struct setup_owner owner, struct tx_error *e);
int setup_write_bytes(const struct setup *s, const char *name, const void *bytes, size_t n, mode_t mode,
                      struct setup_owner owner, struct tx_error *e);
/* Like textfile_each_line(). A missing file has no lines. */
int setup_each_line(const struct setup *s, const char *name, textfile_line_cb take, void *arg,
                    struct tx_error *e);
/* Adds each of a daemon's settings to the object, as a string. */
int setup_read_settings(const struct setup *s, const char *name, cJSON *object, struct tx_error *e);
/* Returns NAME if the key is resource.NAME, and otherwise NULL. */
const char *setup_resource_of(const char *key);
/* Reads the names in the agent's setting `serve`. */
int setup_read_served(const struct setup *s, char out[KEY_GRANT_LIMIT + 1], struct tx_error *e);
/* Reads a daemon's setting. Leaves `out` unchanged if the file or the setting is missing. */
int setup_read_setting(const struct setup *s, const char *name, const char *key, char out[SETUP_TEXT_SIZE],
                       struct tx_error *e);
/* The same for a resource's kind and settings. */
int setup_read_resource(const struct setup *s, const char *resource, char out[SETUP_SETTINGS_SIZE],
                        struct tx_error *e);
/* Adds all databases in the agent's settings to s->resources, including those of earlier runs. */
int setup_read_resources(struct setup *s, struct tx_error *e);
/* Replaces or appends a daemon's setting, and keeps its comment and all other lines. NULL deletes its line. */
int setup_write_setting(const struct setup *s, const char *name, const char *key, const char *value,
                        struct tx_error *e);
int setup_write_settings(const struct setup *s, const struct setup_setting *settings, size_t n,
                         struct tx_error *e);

/* node.c: keys, passwords and settings */

/* Leaves `out` unchanged if there is no such user. `name` may be NULL. */
bool setup_find_user(const char *name, struct setup_owner *out);
/* Finds the directory and the users. Refuses if another setup is working there. */
int setup_open_directory(struct setup *s, struct tx_error *e);
/* Sets *found to the first of the settings in `signs` that either daemon has, or to NULL. `signs` ends with
 * NULL. */
int setup_find_configuration(const struct setup *s, const char *const *signs, const char **found,
                             struct tx_error *e);
/* Calls setup_open_directory(), and refuses a node that setup did not create. */
int setup_open_node(struct setup *s, struct tx_error *e);
/* Reads the agent's password for this kind of database, and creates it the first time. */
int setup_load_password(const struct setup *s, const struct setup_database *d, char out[PASSWORD_SIZE],
                        struct tx_error *e);
/* Creates the keys and the first settings of a new node. Does nothing if the keys file exists. */
int setup_create_keys(const struct setup *s, struct tx_error *e);
int setup_read_public_key(const char *path, char out[KEY_TEXT_SIZE], struct tx_error *e);
/* Only for a new node, because an older one may have its restore points in the home directory. */
int setup_make_points_directory(const struct setup *s, struct tx_error *e);
/* Writes the daemons' paths, and the coordinator's identity last. `node_key` is that file's name. */
int setup_configure_paths(const struct setup *s, const char *node_key, struct tx_error *e);
/* Writes a single node's paths and addresses. */
int setup_configure_daemons(const struct setup *s, struct tx_error *e);
/* Writes the database's line in the agent's settings. Adds `user`, and d->password_file under
 * `password_keyword`, unless they are NULL. */
int setup_write_resource(const struct setup *s, const struct setup_database *d, const char *user,
                         const char *password_keyword, struct tx_error *e);
/* Prepares the databases, and writes the keys and all settings. */
int setup_create_node(struct setup *s, struct tx_error *e);

/* tls.c */

/* Fails if a daemon would not start with the mode in --tls. Without that option, checks only that the present
 * modes are valid. Writes nothing. */
int setup_check_tls(const struct setup *s, struct tx_error *e);
/* Gives both daemons and an existing group.env the mode. Does nothing if `mode` is NULL. */
int setup_write_tls(const struct setup *s, const char *mode, struct tx_error *e);
/* Writes group.env with the coordinator's mode. `list_line` names the coordinators; NULL keeps that line. */
int setup_write_group_env(const struct setup *s, const char *list_line, struct tx_error *e);

/* start.c */

/* Makes the next setup_start_coordinator() restart a running coordinator, even in a later run. */
int setup_demand_restart(const struct setup *s, struct tx_error *e);
/* Starts the coordinator. Restarts a running one if that was demanded, or if `restart` is set. */
int setup_start_coordinator(const struct setup *s, bool restart, struct tx_error *e);
/* Records that the node is new, until setup_create_group() has succeeded, even in a later run. */
int setup_plan_group(const struct setup *s, struct tx_error *e);
bool setup_is_group_planned(const struct setup *s);
/* Call this after another command has created a group. An unfinished setup of this machine would otherwise
 * create a second one if the data is ever lost. */
void setup_cancel_planned_group(const struct arguments *a);
/* If that is planned, creates the group on the running coordinator. Any other empty node has lost its data, and
 * must wait for the operator. Prints any error. */
enum exit_status setup_create_group(const struct setup *s, const struct arguments *node);
/* Prints the error, and returns its exit status. */
enum exit_status setup_failed(const struct arguments *a, const struct tx_error *e);
/* Returns the key's item in the group's list of keys, or NULL. */
const cJSON *setup_find_key(const cJSON *keys, const char *key);
void setup_init_access(const struct setup *s, const struct arguments *a, const char *coordinators,
                       struct setup_access *out);
/* Lets a key serve s->resources too. `k` is its item in an answer to "keys". */
enum exit_status setup_extend_grant(const struct setup *s, const struct arguments *a, const cJSON *k);
/* Grants s->resources to the agent, restarts it unless s->keeps_agent, and waits until it has tried each. */
enum exit_status setup_start_agent(const struct setup *s, const struct arguments *a);
/* Starts both daemons, and waits until the agent has tried each database. Prints any error. Ignores
 * ASSENT_COORDINATORS, which may name another group. */
enum exit_status setup_start_node(struct setup *s, const struct arguments *a, struct setup_access *out);

/* greeting.c */

/* What a MariaDB or MySQL server says before a login. Both are false if it does not answer. */
struct setup_greeting {
    bool is_mariadb, lacks_tls;
};

struct setup_greeting setup_read_greeting(const char *settings);

/* sql.c: for the kinds that have a script sql/setup-KIND.sql */

/* A preamble prints these lines. The first says that it has chosen the user from setup_name_own_user(). The
 * second precedes its failure if the server takes only the password itself. */
#define SETUP_OWN_USER "assent_own_user"
#define SETUP_HASH_REFUSED "assent_hash_refused"
/* A preamble's error if the database needs its own user, and setup_name_own_user() has none. Has no comma. */
#define SETUP_USER_IS_TAKEN SETUP_AGENT_ROLE " serves other applications here. Add user=NAME to the settings"

struct setup_script {
    const char *client; /* the program that the operator should use for printed SQL */
    /* Writes the SQL that sets the script's variables and creates the agent's user. An existing user keeps its
     * password, because another agent may be using it. */
    void (*put_preamble)(FILE *f, const struct setup *s, const struct setup_database *d, const char *password);
    /* Runs the SQL as the administrator, with setup_run_client(). */
    int (*run)(const struct setup *s, struct setup_database *d, FILE *sql, struct tx_error *e);
};

/* Finds a file of sql/. */
int setup_find_script(const char *name, char out[PATH_MAX], struct tx_error *e);
/* Runs the preamble and the script, or prints them. */
int setup_run_script(const struct setup *s, struct setup_database *d, const struct setup_script *script,
                     struct tx_error *e);
/* Whether the database has the usual user, and only by default. */
bool setup_may_change_user(const struct setup_database *d);
/* Returns the user for a database on whose server the default one serves other applications. Their clients'
 * statements would otherwise reach it. Returns NULL if the name would exceed `limit`, if the user is bound, or
 * if setup cannot learn the preamble's choice. */
const char *setup_name_own_user(const struct setup *s, const struct setup_database *d, size_t limit,
                                char out[SETUP_TEXT_SIZE]);
/* Runs the database's client, passes its output on, and acts on the preamble's lines. TX_EDENIED: the server
 * has refused the hash. */
int setup_run_client(const struct setup *s, struct setup_database *d, const char *const *argv, FILE *sql,
                     struct tx_error *e);
/* Writes `text` as setup_quote() does, between two other texts. */
void setup_put_quoted(FILE *f, const char *before, const char *text, const char *after);

/* programs.c */

/* Finds a file of this installation. Both directories are relative to that of txadmin: one for an installed
 * txadmin, one for the build tree. */
int setup_find_file(const char *installed, const char *built, const char *name, char out[PATH_MAX],
                    struct tx_error *e);
/* Runs a program from PATH, with `input` as its standard input, or txadmin's own if that is NULL. Fails unless
 * it exits with 0. */
int setup_run_program(const struct setup *s, const char *const *argv, FILE *input, struct tx_error *e);
/* Like setup_run_program(), but the program's output goes to `output` instead of s->progress. */
int setup_run_into(FILE *output, const char *const *argv, FILE *input, struct tx_error *e);
/* Returns the output of a program from PATH, or NULL if it fails. The caller closes the stream. `input` is as
 * for setup_run_program(). */
FILE *setup_capture_program(const char *const *argv, FILE *input);
bool setup_is_installed(const char *program);
/* These two are for a child after fork(). The first gives it a session of its own, and sends its output to the
 * log. The second has it get a signal when `parent` ends; a later change of its user undoes that. */
bool setup_detach(const char *log_path);
bool setup_end_with_parent(pid_t parent, int number);
void setup_print_log_end(const struct setup *s, const char *path);
/* Runs "systemctl VERB UNIT", for at most s->start_timeout_ms. */
int setup_run_systemctl(const struct setup *s, const char *verb, const char *unit, struct tx_error *e);
/* Starts the daemon and waits until it is ready. A daemon that already runs is left alone, unless `restart` is
 * set. */
int setup_start_daemon(const struct setup *s, const char *daemon, bool restart, struct tx_error *e);
/* Returns 0 if the daemon does not run. */
long setup_find_pid(const struct setup *s, const char *daemon);
/* Stops the daemon if it runs, and waits until it has ended. */
int setup_stop_daemon(const struct setup *s, const char *daemon, struct tx_error *e);
/* These two are for a node without systemd. The first returns 0 if the daemon does not run. */
pid_t setup_find_daemon(const struct setup *s, const char *daemon);
void setup_kill_daemon(const struct setup *s, const char *daemon);

#endif
