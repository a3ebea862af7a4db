/* driver: Redis as a resource manager: the table of functions, opening and closing; see driver.h. */
#include "participant/redis/driver.h"

#include <stdio.h>
#include <stdlib.h>

#include "participant/redis/tls.h"

static int redis_load(struct redis_settings *settings, struct redis_credentials **credentials, const char *text,
                      struct tx_error *e)
{
    int rc = redis_settings_parse(settings, text, e);

    return rc == TX_OK && settings->tls ? redis_credentials_refresh(credentials, settings, e) : rc;
}

static int redis_try_settings(const char *text, struct tx_error *e)
{
    struct redis_settings settings;
    struct redis_credentials *credentials = NULL;
    int rc = redis_load(&settings, &credentials, text, e);

    redis_credentials_release(credentials);
    redis_settings_release(&settings);
    return rc;
}

static int redis_open(struct rm **out, const struct rm_options *options, struct tx_error *e)
{
    struct redis_settings settings;
    struct redis_credentials *credentials = NULL;
    struct redis_rm *rm = NULL;
    int rc = redis_load(&settings, &credentials, options->settings, e);

    if (rc == TX_OK)
        rm = calloc(1, sizeof *rm);
    if (rm == NULL) {
        redis_credentials_release(credentials);
        redis_settings_release(&settings);
        return rc != TX_OK ? rc : err_set(e, TX_ENOMEM, "out of memory");
    }
    rm->settings = settings;
    rm->credentials = credentials;
    rm->options = *options;
    rm->options.settings = NULL;
    snprintf(rm->name, sizeof rm->name, "%s", options->name);
    redis_connection_open(rm);
    *out = (struct rm *)rm;
    return TX_OK;
}

static void redis_close(struct rm *handle, void (*closed)(void *arg), void *arg)
{
    struct redis_rm *rm = redis_rm_of(handle);

    rm->closed = closed;
    rm->closed_arg = arg;
    redis_branches_orphan(rm);
    redis_connection_close(rm);
}

const struct rm_ops rm_redis_ops = {
    .kind = "redis",
    .by_hand = "docs/operations/redis.md#finish-a-branch-by-hand",
    .check_settings = redis_try_settings,
    .open = redis_open,
    .close = redis_close,
    .resume = redis_resume,
    .reconnect = redis_reconnect,
    .begin = redis_branch_begin,
    .exec = redis_branch_exec,
    .prepare = redis_branch_prepare,
    .get_evidence = redis_branch_get_evidence,
    .one_phase = redis_branch_one_phase,
    .abandon = redis_branch_abandon,
    .end = redis_branch_end,
    .find_prepared = redis_find_prepared,
    .commit = redis_commit,
    .rollback = redis_rollback,
    .status = redis_status,
    .list = redis_list,
    .committed = redis_committed,
    .inspect = redis_inspect,
    .diagnose = redis_diagnose,
    .check_setup = redis_check_setup,
    .try_login = redis_try_login,
    .lineage = redis_check_lineage,
    .verify = redis_verify,
};
