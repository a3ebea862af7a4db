/* fitness: checks that the server is safe to prepare branches on: that it is a primary, makes writes durable
 * and evicts no keys.
 *
 *   AUTH ──▶ SELECT ──▶ INFO ──▶ CONFIG GET ──▶ check.lua
 *
 * Only a connection's first check has the first two steps. A step without a reply ends the check, because the
 * connection is gone. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "participant/redis/driver.h"

enum { REDIS_OLDEST_VERSION = 7, REDIS_FIELD_SIZE = 48 };

const char *redis_info_field(const char *info, const char *name, char *out, size_t size)
{
    char start[REDIS_FIELD_SIZE];
    size_t n = (size_t)snprintf(start, sizeof start, "\n%s:", name);
    const char *line = strstr(info, start), *value = line != NULL ? line + n : "";

    snprintf(out, size, "%.*s", (int)strcspn(value, "\r\n"), value);
    return out;
}

static bool redis_error_is(const char *error, const char *code)
{
    return strncmp(error, code, strlen(code)) == 0;
}

static bool redis_info_is(const char *info, const char *name, const char *value)
{
    char field[REDIS_FIELD_SIZE];

    return strcmp(redis_info_field(info, name, field, sizeof field), value) == 0;
}

const char *redis_find_remedy(const char *error)
{
    if (redis_error_is(error, "NOPERM") || strstr(error, "ACL") != NULL ||
        strstr(error, "The user executing") != NULL)
        return ". Give the user the ACL rules in docs/operations/redis.md#the-agents-user";
    if (redis_error_is(error, "NOREPLICAS"))
        return " Start a replica, or lower min-replicas-to-write";
    if (strstr(error, "DB index") != NULL)
        return ". Correct db in the resource's settings";
    return "";
}

static bool redis_is_full(const char *error)
{
    return strstr(error, "max number of clients") != NULL;
}

/* A server that does not know AUTH quotes its arguments, so its own text is not shown. */
const char *redis_explain_refusal(const char *error)
{
    if (redis_is_full(error))
        return "the server has too many clients; raise its maxclients";
    if (redis_error_is(error, "NOAUTH"))
        return "the server requires a password. Add password_file to the resource's settings";
    return "the server refuses the user or the password; correct user, password or password_file in the "
           "resource's settings. In that file, blanks belong to the password";
}

/* Ends a check in which the server refused a request. */
static void redis_check_refused(struct redis_rm *rm, const char *request, const char *error)
{
    struct tx_error e;

    if (redis_error_is(error, "NOAUTH") || redis_is_full(error)) {
        redis_disconnect(rm, redis_explain_refusal(error));
        return;
    }
    (void)err_set(&e, TX_EREFUSED, "the server refuses %s: %.160s%s", request, error, redis_find_remedy(error));
    redis_set_fitness(rm, e.msg);
}

static void redis_script_checked(void *arg, const redisReply *reply, const char *error)
{
    struct redis_rm *rm = arg;
    const char *server = redis_text_at(reply, 0);

    if (reply == NULL)
        return;
    if (error != NULL) {
        redis_check_refused(rm, "the agent's script", error);
    } else if (rm->is_up && strcmp(server, rm->server) != 0) {
        /* The leader checks a server's lineage after a reconnect. */
        redis_disconnect(rm, "the server's data was replaced or deleted");
    } else {
        snprintf(rm->server, sizeof rm->server, "%s", server);
        rm->server_time_ms = redis_number_at(reply, 1);
        redis_set_fitness(rm, NULL);
        if (*redis_text_at(reply, 2) != '\0')
            rm->checked_ms -= REDIS_CHECK_MS; /* the next tick deletes more old receipts */
    }
}

/* Returns whether one setting is acceptable. Otherwise the check has ended. */
static bool redis_check_setting(struct redis_rm *rm, const char *name, const char *value, const char *wanted,
                                const char *danger)
{
    struct tx_error e;

    if (*value == '\0' ? rm->settings.assume_durable : strcmp(value, wanted) == 0)
        return true;
    if (*value == '\0')
        (void)err_set(&e, TX_EREFUSED,
                      "the server hides its setting %s, which must be %s. Allow the user CONFIG GET, or check "
                      "it yourself and add assume_durable=yes to the resource's settings",
                      name, wanted);
    else
        (void)err_set(&e, TX_EREFUSED,
                      "the server has %s %s, so %s. Run CONFIG SET %s %s, and put that into its configuration "
                      "file",
                      name, value, danger, name, wanted);
    redis_set_fitness(rm, e.msg);
    return false;
}

#define REDIS_CRASH_DANGER "a crash can lose prepared and committed branches"

static void redis_config_checked(void *arg, const redisReply *reply, const char *error)
{
    struct redis_rm *rm = arg;
    bool may_prune = rm_gate_may_prune(rm->options.gate, uv_now(rm->options.loop));
    char id[REDIS_TOKEN_SIZE];
    struct redis_words w;

    if (reply == NULL)
        return;
    /* Other errors are temporary, and do not mean that the server hides its settings. */
    if (error != NULL && !redis_error_is(error, "ERR") && !redis_error_is(error, "NOPERM")) {
        redis_check_refused(rm, "CONFIG GET", error);
        return;
    }
    if (!redis_check_setting(rm, "appendfsync", redis_text_of(reply, "appendfsync"), "always",
                             REDIS_CRASH_DANGER) ||
        !redis_check_setting(rm, "no-appendfsync-on-rewrite", redis_text_of(reply, "no-appendfsync-on-rewrite"),
                             "no", REDIS_CRASH_DANGER))
        return;
    w = redis_script(rm, redis_check_lua);
    redis_put_number(&w, may_prune ? rm->settings.receipts_ms : 0);
    redis_make_token(id);
    redis_put_text(&w, id);
    redis_put_text(&w, rm->predecessor);
    redis_send(rm, REDIS_CHECKING_WRITE, &w, NULL, redis_script_checked, rm);
}

/* Returns why the agent must look for another server, or NULL. */
static const char *redis_wrong_server(const struct redis_rm *rm, const char *info)
{
    char version[REDIS_FIELD_SIZE];

    if (strtol(redis_info_field(info, "redis_version", version, sizeof version), NULL, 10) <
        REDIS_OLDEST_VERSION)
        return "the server is older than Redis 7.0; upgrade it";
    if (redis_info_is(info, "cluster_enabled", "1"))
        return "the server is part of a Redis Cluster, in which a script cannot write to all keys; use a "
               "server with cluster-enabled no";
    if (redis_info_is(info, "redis_mode", "sentinel") || redis_info_is(info, "server_mode", "sentinel"))
        return "the server is a Sentinel; write sentinels=HOST:PORT,… master_name=… in place of host and port";
    if (!redis_info_is(info, "role", "master"))
        return rm->sentinels != NULL ? "the server is a replica; wait until the Sentinels name the new primary"
                                     : "the server is a replica; name the primary in the resource's settings";
    return NULL;
}

static struct server_id redis_identify(const struct redis_rm *rm, const char *info)
{
    char run[REDIS_FIELD_SIZE], db[16];

    snprintf(db, sizeof db, "%u", rm->settings.db);
    return server_id_make(redis_info_field(info, "run_id", run, sizeof run), db);
}

static void redis_info_checked(void *arg, const redisReply *reply, const char *error)
{
    struct redis_rm *rm = arg;
    const char *info = reply != NULL && reply->str != NULL ? reply->str : "",
               *wrong = redis_wrong_server(rm, info);
    bool is_off = redis_info_is(info, "aof_enabled", "0");
    const char *appendonly = is_off ? "no" : redis_info_is(info, "aof_enabled", "1") ? "yes" : "";
    char policy[REDIS_FIELD_SIZE];
    struct redis_words w = {0};

    if (reply == NULL)
        return;
    if (error != NULL) {
        redis_check_refused(rm, "INFO", error);
        return;
    }
    if (wrong == NULL && rm_gate_note_server(rm->options.gate, redis_identify(rm, info)) && rm->is_up)
        wrong = RM_REPLACED_TEXT;
    if (wrong != NULL) {
        redis_disconnect(rm, wrong); /* after a failover, the host's name may lead elsewhere */
        return;
    }
    if (redis_info_is(info, "loading", "1")) { /* meanwhile it reports that it has no append-only file */
        redis_set_fitness(rm, "the server is still loading its data; wait for that");
        return;
    }
    if (rm->settings.never_promoted == NULL)
        redis_replicas_discover(rm, info);
    rm->lacks_log = is_off || (rm->lacks_log && (redis_info_is(info, "aof_rewrite_in_progress", "1") ||
                                                 redis_info_is(info, "aof_rewrite_scheduled", "1")));
    redis_info_field(info, "run_id", rm->run_id, sizeof rm->run_id);
    redis_info_field(info, "master_replid2", rm->predecessor, sizeof rm->predecessor);
    if (!redis_check_setting(rm, "appendonly", appendonly, "yes", REDIS_CRASH_DANGER) ||
        !redis_check_setting(rm, "maxmemory-policy",
                             redis_info_field(info, "maxmemory_policy", policy, sizeof policy), "noeviction",
                             "it can evict prepared branches and jobs"))
        return;
    if (rm->lacks_log) {
        redis_set_fitness(rm, "the server is still writing its first append-only file; wait for that");
        return;
    }
    redis_put_text(&w, "CONFIG");
    redis_put_text(&w, "GET");
    redis_put_text(&w, "*appendfsync*");
    redis_send(rm, REDIS_CHECKING, &w, NULL, redis_config_checked, rm);
}

static void redis_check_info(struct redis_rm *rm)
{
    struct redis_words w = {0};

    redis_put_text(&w, "INFO");
    redis_send(rm, REDIS_CHECKING, &w, NULL, redis_info_checked, rm);
}

static void redis_selected(void *arg, const redisReply *reply, const char *error)
{
    struct redis_rm *rm = arg;
    struct tx_error e;

    if (error == NULL) {
        redis_check_info(rm);
    } else if (reply != NULL && redis_is_full(error)) {
        redis_disconnect(rm, redis_explain_refusal(error));
    } else if (reply != NULL) {
        (void)err_set(&e, TX_EREFUSED, "the server refuses db=%u: %.160s", rm->settings.db, error);
        redis_disconnect(rm, e.msg);
    }
}

static void redis_authenticated(void *arg, const redisReply *reply, const char *error)
{
    struct redis_rm *rm = arg;
    struct redis_words w = {0};

    if (error == NULL && rm->settings.db == 0) {
        redis_check_info(rm);
    } else if (error == NULL) {
        redis_put_text(&w, "SELECT");
        redis_put_number(&w, rm->settings.db);
        redis_send(rm, REDIS_CHECKING, &w, NULL, redis_selected, rm);
    } else if (reply != NULL) {
        redis_disconnect(rm, redis_explain_refusal(error));
    }
}

int redis_put_login(struct redis_words *w, const struct redis_settings *s, struct tx_error *e)
{
    char password[PASSWORD_SIZE];
    int rc = redis_settings_password(s, password, e);

    if (rc != TX_OK || (s->user == NULL && *password == '\0'))
        return rc;
    redis_put_text(w, "AUTH");
    if (s->user != NULL)
        redis_put_text(w, s->user);
    redis_put_text(w, password);
    return TX_OK;
}

void redis_check_fitness(struct redis_rm *rm)
{
    struct redis_words w = {0};
    struct tx_error e;

    rm->is_checking = true;
    if (rm->state != REDIS_CONNECTING)
        redis_check_info(rm);
    else if (redis_put_login(&w, &rm->settings, &e) != TX_OK)
        redis_disconnect(rm, e.msg);
    else if (w.n == 0)
        redis_authenticated(rm, NULL, NULL);
    else
        redis_send(rm, REDIS_CHECKING, &w, NULL, redis_authenticated, rm);
}
