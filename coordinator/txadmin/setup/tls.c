/* tls: sets the mode of TLS in both daemons' settings and in group.env. */
#include <stdlib.h>
#include <sys/stat.h>

#include "coordinator/txadmin/group_env.h"
#include "coordinator/txadmin/output.h"
#include "coordinator/txadmin/setup/setup.h"
#include "libtx/shared/net/tls/config.h"

static const char *const daemon_files[] = {"txcoordd.conf", "txagentd.conf"};

enum { N_DAEMONS = sizeof daemon_files / sizeof *daemon_files };

/* `mode` is "" if the file sets none. */
static int read_mode(const struct setup *s, const char *file, char mode[SETUP_TEXT_SIZE], struct tx_error *e)
{
    *mode = '\0';
    if (setup_read_setting(s, file, "tls", mode, e) != TX_OK)
        return e->code;
    if (*mode != '\0' && tls_mode_parse("tls", mode, &(enum tls_mode){TLS_REQUIRE}, e) != TX_OK)
        return err_wrap(e, e->code, "%s/%s", s->directory, file);
    return TX_OK;
}

/* Setup runs as root, which can read any key. A private file is its owner's, or else its group's. */
static int check_key_owner(const char *path, struct setup_owner daemon, struct tx_error *e)
{
    struct stat st;

    if (stat(path, &st) != 0 || st.st_uid == daemon.uid || (st.st_mode & S_IRGRP) != 0)
        return TX_OK;
    return err_set(e, TX_EINVAL,
                   "tls_key: %s belongs to another user than the daemon's. Give each daemon a copy of its own",
                   path);
}

/* Fails unless the daemon could start with its files and the mode in --tls. */
static int check_daemon(const struct setup *s, const char *file, struct setup_owner daemon, struct tx_error *e)
{
    cJSON *settings = cJSON_CreateObject();
    struct tls_config *config = NULL;
    struct identity stand_in;
    int rc = setup_read_settings(s, file, settings, e);
    const struct tls_settings tls = {s->options->tls, json_string(settings, "tls_ca"),
                                     json_string(settings, "tls_cert"), json_string(settings, "tls_key")};

    identity_generate(&stand_in);
    if (rc == TX_OK && tls_config_open(&config, &tls, &stand_in, e) != TX_OK)
        rc = err_wrap(e, e->code, "%s", file);
    if (config != NULL && s->is_system && tls.key != NULL && check_key_owner(tls.key, daemon, e) != TX_OK)
        rc = err_wrap(e, e->code, "%s", file);
    tls_config_close(config);
    cJSON_Delete(settings);
    return rc;
}

int setup_check_tls(const struct setup *s, struct tx_error *e)
{
    const struct setup_owner owners[N_DAEMONS] = {s->coordinator, s->agent};
    char present[SETUP_TEXT_SIZE];
    int rc = TX_OK;

    for (size_t i = 0; rc == TX_OK && i < N_DAEMONS; i++) {
        if (s->options->tls != NULL)
            rc = check_daemon(s, daemon_files[i], owners[i], e);
        else
            rc = read_mode(s, daemon_files[i], present, e);
    }
    return rc;
}

struct env_copy {
    FILE *f;
    bool has_new_list;
};

/* With a new list, only the operator's lines for an authority stay. */
static int copy_env_line(void *arg, char *line, unsigned number, struct tx_error *e)
{
    const struct env_copy *copy = arg;
    const char *start = group_env_skip_export(line);
    bool is_tls = strncmp(start, GROUP_ENV_TLS, strlen(GROUP_ENV_TLS)) == 0;

    (void)number;
    (void)e;
    if (is_tls ? start[strlen(GROUP_ENV_TLS)] == '_' : !copy->has_new_list)
        fprintf(copy->f, "%s\n", line);
    return TX_OK;
}

int setup_write_group_env(const struct setup *s, const char *list_line, struct tx_error *e)
{
    char *text = NULL;
    size_t size_bytes;
    struct env_copy copy = {open_memstream(&text, &size_bytes), list_line != NULL};
    char mode[SETUP_TEXT_SIZE];
    int rc;

    if (copy.f == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    if (list_line != NULL)
        fputs(list_line, copy.f);
    rc = read_mode(s, "txcoordd.conf", mode, e);
    if (rc == TX_OK)
        rc = setup_each_line(s, GROUP_ENV_FILE, copy_env_line, &copy, e);
    if (*mode != '\0')
        fprintf(copy.f, GROUP_ENV_TLS "=%s\n", mode);
    if (fclose(copy.f) != 0)
        rc = err_set(e, TX_ENOMEM, "out of memory");
    if (rc == TX_OK)
        rc = setup_write_file(s, GROUP_ENV_FILE, text, 0644, SETUP_SAME_OWNER, e);
    free(text);
    return rc;
}

int setup_write_tls(const struct setup *s, const char *mode, struct tx_error *e)
{
    char present[SETUP_TEXT_SIZE] = "";

    if (mode == NULL)
        return TX_OK;
    if (setup_read_setting(s, "txcoordd.conf", "tls", present, e) != TX_OK ||
        (strcmp(present, mode) != 0 && setup_demand_restart(s, e) != TX_OK))
        return e->code;
    for (size_t i = 0; i < N_DAEMONS; i++) {
        if (setup_write_setting(s, daemon_files[i], "tls", mode, e) != TX_OK)
            return e->code;
    }
    return setup_has_file(s, GROUP_ENV_FILE) ? setup_write_group_env(s, NULL, e) : TX_OK;
}
