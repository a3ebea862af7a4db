/* node: the node's users, keys, passwords and settings. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pwd.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "coordinator/txadmin/local_node.h"
#include "coordinator/txadmin/setup/setup.h"
#include "libtx/shared/util/durable.h"

/* The first line of a keys file that setup has created. Purging the Debian packages looks for it too. */
#define KEYS_FIRST_LINE "# Created by txadmin setup."
#define ANY_SERVER "*:*:*:*:" /* matches every connection in libpq's password file */
/* Servers that validate passwords demand several kinds of characters. The secret is what follows this. */
#define PASSWORD_PREFIX "Az1-By2_Cx3+"

enum { PASSWORD_LINE_SIZE = sizeof ANY_SERVER + PASSWORD_SIZE };

/* Directory and users */

bool setup_find_user(const char *name, struct setup_owner *out)
{
    const struct passwd *user = name != NULL ? getpwnam(name) : NULL;

    if (user != NULL)
        *out = (struct setup_owner){user->pw_uid, user->pw_gid};
    return user != NULL;
}

static int check_system(struct setup *s, struct tx_error *e)
{
    if (geteuid() != 0)
        return err_set(e, TX_EINVAL,
                       "setup writes to " SETUP_SYSTEM_DIRECTORY
                       ". Run it with sudo, or use --directory DIR for a node of your own");
    if (access("/run/systemd/system", F_OK) != 0)
        return err_set(e, TX_EINVAL, "systemd does not run here. Use --directory DIR for a node without it");
    if (!setup_find_user("assent", &s->coordinator) || !setup_find_user("assent-agent", &s->agent))
        return err_set(e, TX_EINVAL, "the user assent or assent-agent is missing. Run: sudo systemd-sysusers");
    setup_find_user(getenv("SUDO_USER"), &s->person);
    return TX_OK;
}

static int open_node_directory(struct setup *s, const char *given, struct tx_error *e)
{
    char path[PATH_MAX];
    struct stat st;

    umask(022); /* the daemons' users must be able to enter /etc/assent */
    if (durable_make_directory(given, s->is_system ? 0755 : 0700) != 0 || realpath(given, path) == NULL ||
        stat(path, &st) != 0)
        return err_set(e, TX_EIO, "cannot create %s: %s", given, strerror(errno));
    if (!S_ISDIR(st.st_mode) || st.st_uid != geteuid() || (st.st_mode & 022) != 0)
        return err_set(e, TX_EINVAL,
                       "%s must be a directory that only you can write to, because it will hold keys", given);
    if (strlen(path) > SETUP_DIRECTORY_LIMIT)
        return err_set(e, TX_EINVAL, "the directory's path must not be longer than %d bytes",
                       SETUP_DIRECTORY_LIMIT);
    strcpy(s->directory, path);
    return setup_check_text("the directory's path", path, e);
}

int setup_find_configuration(const struct setup *s, const char *const *signs, const char **found,
                             struct tx_error *e)
{
    char value[SETUP_TEXT_SIZE] = "";
    int rc = TX_OK;

    *found = NULL;
    for (size_t i = 0; rc == TX_OK && *found == NULL && signs[i] != NULL; i++) {
        rc = setup_read_setting(s, "txcoordd.conf", signs[i], value, e);
        if (rc == TX_OK)
            rc = setup_read_setting(s, "txagentd.conf", signs[i], value, e);
        if (*value != '\0')
            *found = signs[i];
    }
    return rc;
}

static bool has_keys_line(const struct setup *s, const char *text)
{
    char path[PATH_MAX], line[SETUP_TEXT_SIZE];
    FILE *f = fopen(setup_path(s, "keys", path), "re");
    bool has_line = false;

    if (f == NULL)
        return false;
    while (!has_line && fgets(line, sizeof line, f) != NULL)
        has_line = strstr(line, text) != NULL;
    fclose(f);
    return has_line;
}

static int refuse_foreign_node(const struct setup *s, struct tx_error *e)
{
    static const char *const signs[] = {"identity", "insecure", "coordinators", NULL};
    const char *sign;

    if (has_keys_line(s, KEYS_FIRST_LINE))
        return TX_OK;
    if (setup_find_configuration(s, signs, &sign, e) != TX_OK)
        return e->code;
    if (sign == NULL && !setup_has_file(s, "keys"))
        return TX_OK;
    return err_set(e, TX_EREFUSED,
                   "%s was configured by hand: it has the %s \"%s\". So setup leaves it alone. To add a "
                   "database, see operations/resources.md in the manual",
                   s->directory, sign != NULL ? "setting" : "file", sign != NULL ? sign : "keys");
}

/* Fails if a daemon's key is gone but the keys file remains, as after purging that daemon's Debian package. */
static int refuse_lost_key(const struct setup *s, const char *settings, const char *key, struct tx_error *e)
{
    char identity[SETUP_TEXT_SIZE] = "";
    int rc = setup_read_setting(s, settings, "identity", identity, e);

    if (rc != TX_OK || *identity != '\0' || !setup_has_file(s, "keys") || setup_has_file(s, key))
        return rc;
    return err_set(
        e, TX_EREFUSED,
        "%s/%s is missing. Restore it, or see \"After a purge\" in operations/install.md in the manual",
        s->directory, key);
}

/* Locks the directory until this process ends. Goes on without a lock if the file system has none. */
static int lock_directory(const struct setup *s, struct tx_error *e)
{
    int fd = open(s->directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    if (fd < 0)
        return err_set(e, TX_EIO, "cannot open %s: %s", s->directory, strerror(errno));
    if (flock(fd, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK)
        return TX_OK;
    close(fd);
    return err_set(e, TX_EREFUSED,
                   "another setup is working in %s. Wait until it has ended, and run setup again; lslocks "
                   "shows its process",
                   s->directory);
}

int setup_open_directory(struct setup *s, struct tx_error *e)
{
    char path[PATH_MAX];

    s->is_system = s->options->directory == NULL;
    s->coordinator = s->agent = s->person = SETUP_SAME_OWNER;
    if (setup_find_file("../sbin", ".", "txcoordd", path, e) != TX_OK ||
        setup_find_file("../sbin", ".", "txagentd", path, e) != TX_OK ||
        (s->is_system && check_system(s, e) != TX_OK) ||
        open_node_directory(s, s->is_system ? SETUP_SYSTEM_DIRECTORY : s->options->directory, e) != TX_OK)
        return e->code;
    return s->is_temporary ? TX_OK : lock_directory(s, e); /* txadmin dev has a lock of its own */
}

int setup_open_node(struct setup *s, struct tx_error *e)
{
    if (setup_open_directory(s, e) != TX_OK || refuse_foreign_node(s, e) != TX_OK ||
        refuse_lost_key(s, "txcoordd.conf", "node1.key", e) != TX_OK)
        return e->code;
    return refuse_lost_key(s, "txagentd.conf", "agent.key", e);
}

/* Passwords. Databases of one kind share a password, because two of them may share a server and its roles. */

static int create_password(const struct setup *s, const struct setup_database *d, char out[PASSWORD_SIZE],
                           struct tx_error *e)
{
    char line[PASSWORD_LINE_SIZE];
    uint8_t bytes[16];

    randombytes_buf(bytes, sizeof bytes);
    strcpy(out, PASSWORD_PREFIX);
    sodium_bin2hex(out + strlen(out), PASSWORD_SIZE - strlen(out), bytes, sizeof bytes);
    snprintf(line, sizeof line, "%s%s\n", d->steps->has_libpq_passfile ? ANY_SERVER : "", out);
    return setup_write_file(s, d->password_file, line, 0600, s->agent, e);
}

static int keep_first_line(void *out, char *line, unsigned number, struct tx_error *e)
{
    (void)e;
    if (number == 1)
        snprintf(out, PASSWORD_LINE_SIZE, "%s", line);
    return TX_OK;
}

int setup_load_password(const struct setup *s, const struct setup_database *d, char out[PASSWORD_SIZE],
                        struct tx_error *e)
{
    char line[PASSWORD_LINE_SIZE] = "", path[PATH_MAX], excess;
    _Static_assert(PASSWORD_SIZE == 8192 + 1, "the formats below must match");

    if (!setup_has_file(s, d->password_file))
        return create_password(s, d, out, e);
    if (d->steps->has_libpq_passfile && textfile_check_plain(setup_path(s, d->password_file, path), e) != TX_OK)
        return e->code;
    if (setup_each_line(s, d->password_file, keep_first_line, line, e) != TX_OK)
        return e->code;
    if (sscanf(line, d->steps->has_libpq_passfile ? ANY_SERVER "%8192[^:\\]%c" : "%8192[ -~]%c", out,
               &excess) != 1)
        return err_set(e, TX_EINVAL,
                       "%s/%s: the first line must be %sPASSWORD, with up to 8192 letters and digits",
                       s->directory, d->password_file, d->steps->has_libpq_passfile ? ANY_SERVER : "");
    return TX_OK;
}

/* Keys */

int setup_read_public_key(const char *path, char out[KEY_TEXT_SIZE], struct tx_error *e)
{
    struct identity identity;
    int rc = identity_load(&identity, path, e);

    if (rc == TX_OK)
        key_format(identity.public_key, out);
    identity_wipe(&identity);
    return rc;
}

/* Creates a key file, or reuses the one from an interrupted run. Writes the public key to `out`. */
static int provide_key(const struct setup *s, const char *name, struct setup_owner owner,
                       char out[KEY_TEXT_SIZE], struct tx_error *e)
{
    char path[PATH_MAX];
    struct identity identity;
    int rc;

    setup_path(s, name, path);
    identity_generate(&identity);
    rc = setup_has_file(s, name) ? identity_load(&identity, path, e) : identity_write(&identity, path, e);
    key_format(identity.public_key, out);
    identity_wipe(&identity);
    if (rc == TX_OK && lchown(path, owner.uid, owner.gid) != 0)
        return err_set(e, TX_EIO, "cannot change the owner of %s: %s", path, strerror(errno));
    return rc;
}

int setup_make_points_directory(const struct setup *s, struct tx_error *e)
{
    char path[PATH_MAX];

    if (!s->is_system && durable_make_directory(setup_path(s, TXADMIN_NODE_POINTS, path), 0700) != 0)
        return err_set(e, TX_EIO, "cannot create %s: %s", path, strerror(errno));
    return TX_OK;
}

/* Writes the keys file last, so that the node still counts as new after an interrupted run. */
int setup_create_keys(const struct setup *s, struct tx_error *e)
{
    char node[KEY_TEXT_SIZE], agent[KEY_TEXT_SIZE], ops[KEY_TEXT_SIZE], app[KEY_TEXT_SIZE],
        text[SETUP_TEXT_SIZE];

    if (setup_has_file(s, "keys"))
        return TX_OK;
    if (setup_make_points_directory(s, e) != TX_OK || setup_plan_group(s, e) != TX_OK)
        return e->code;
    fprintf(s->progress, "Creating keys in %s\n", s->directory);
    if (provide_key(s, "node1.key", s->coordinator, node, e) != TX_OK ||
        provide_key(s, "agent.key", s->agent, agent, e) != TX_OK ||
        provide_key(s, "ops.key", s->person, ops, e) != TX_OK ||
        provide_key(s, "app.key", s->person, app, e) != TX_OK)
        return e->code;
    snprintf(text, sizeof text,
             KEYS_FIRST_LINE "\nnode1 coordinator %s\nagent1 agent %s %s\nops operator %s\napp %s %s%s\n", node,
             agent, s->resources, ops, s->is_temporary ? "client,agent,operator" : "client", app,
             s->is_temporary ? " * *" : "");
    return setup_write_file(s, "keys", text, 0644, SETUP_SAME_OWNER, e);
}

/* Settings */

/* Sets only paths that are not set yet, because the operator may have rotated a key or moved the data. */
int setup_configure_paths(const struct setup *s, const char *node_key, struct tx_error *e)
{
    const struct setup_setting paths[] = {
        {"txcoordd.conf", "keys", "keys"},          {"txcoordd.conf", "data_dir", s->is_system ? NULL : "data"},
        {"txagentd.conf", "identity", "agent.key"}, {"txagentd.conf", "keys", "keys"},
        {"txcoordd.conf", "identity", node_key},
    };
    int rc = TX_OK;

    for (size_t i = 0; rc == TX_OK && i < sizeof paths / sizeof *paths; i++) {
        char present[SETUP_TEXT_SIZE] = "", path[PATH_MAX];

        rc = setup_read_setting(s, paths[i].file, paths[i].key, present, e);
        if (rc == TX_OK && *present == '\0' && paths[i].value != NULL)
            rc = setup_write_setting(s, paths[i].file, paths[i].key, setup_path(s, paths[i].value, path), e);
    }
    return rc;
}

/* Gives an agent without `coordinators` the address that the operator has set in the coordinator's file. */
static int point_agent_at_node(const struct setup *s, struct tx_error *e)
{
    char path[PATH_MAX], address[LOCAL_NODE_ADDRESS_SIZE], present[SETUP_TEXT_SIZE] = "";
    int rc = setup_read_setting(s, "txagentd.conf", "coordinators", present, e);

    local_node_find(setup_path(s, "txcoordd.conf", path), address);
    if (rc != TX_OK || *present != '\0' || strcmp(address, TXADMIN_DEFAULT_COORDINATOR) == 0)
        return rc;
    return setup_write_setting(s, "txagentd.conf", "coordinators", address, e);
}

int setup_configure_daemons(const struct setup *s, struct tx_error *e)
{
    const struct setup_setting addresses[] = {
        {"txcoordd.conf", "listen", s->options->listen},
        {"txcoordd.conf", "peer_listen", s->options->peer_listen},
        {"txagentd.conf", "coordinators", s->options->listen},
        {"txagentd.conf", "listen", s->options->agent_listen},
    };
    int rc = setup_configure_paths(s, "node1.key", e);

    if (rc == TX_OK)
        rc = setup_write_settings(s, addresses, sizeof addresses / sizeof *addresses, e);
    return rc == TX_OK ? point_agent_at_node(s, e) : rc;
}

int setup_write_resource(const struct setup *s, const struct setup_database *d, const char *user,
                         const char *password_keyword, struct tx_error *e)
{
    char key[sizeof "resource." + NAME_LIMIT], line[SETUP_SETTINGS_SIZE + SETUP_TEXT_SIZE], path[PATH_MAX];
    FILE *f = fmemopen(line, sizeof line, "w");

    if (f == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    fprintf(f, "%s %s", d->kind->name, d->settings);
    if (user != NULL)
        setup_put_pair(f, "user", user);
    if (password_keyword != NULL)
        setup_put_pair(f, password_keyword, setup_path(s, d->password_file, path));
    fclose(f);
    snprintf(key, sizeof key, "resource.%s", d->name);
    return setup_write_setting(s, "txagentd.conf", key, line, e);
}

static int configure_database(const struct setup *s, const struct setup_database *d, struct tx_error *e)
{
    char value[SETUP_TEXT_SIZE];
    bool lacks_user = setup_find_pair(d->settings, "user", NULL, value) == NULL &&
                      strcmp(setup_database_value(d, "user", SETUP_AGENT_ROLE, value), SETUP_AGENT_ROLE) == 0;
    bool lacks_password = setup_database_value(d, "passfile", NULL, value) == NULL &&
                          setup_database_value(d, "password_file", NULL, value) == NULL && *d->password == '\0';

    return setup_write_resource(s, d, lacks_user ? SETUP_AGENT_ROLE : NULL,
                                lacks_password ? d->steps->password_keyword : NULL, e);
}

/* Prepares the databases before it writes the settings, so a mistyped database never reaches the agent. */
int setup_create_node(struct setup *s, struct tx_error *e)
{
    int rc = TX_OK;

    for (size_t i = 0; rc == TX_OK && i < s->n_databases; i++)
        rc = s->databases[i].steps->prepare(s, &s->databases[i], e);
    setup_forget_logins();
    if (rc == TX_OK)
        rc = setup_create_keys(s, e);
    if (rc == TX_OK)
        rc = setup_write_tls(s, s->options->tls, e);
    if (rc == TX_OK)
        rc = setup_configure_daemons(s, e);
    for (size_t i = 0; rc == TX_OK && i < s->n_databases; i++)
        rc = configure_database(s, &s->databases[i], e);
    return rc;
}
