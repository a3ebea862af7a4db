/* diagnose: finds a Redis resource's problems, for txadmin doctor. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/util/memory.h"
#include "participant/redis/driver.h"
#include "participant/redis/rights.h"
#include "participant/redis/sentinel.h"
#include "participant/rm/report.h"

#define REDIS_DURABLE_SETTINGS \
    "appendonly yes, appendfsync always, no-appendfsync-on-rewrite no and maxmemory-policy noeviction"

enum { REDIS_FINDING_SIZE = 2048, REDIS_FULL_PERCENT = 90 };

/* The elements of the script's reply */
enum { DIAGNOSED_INFO, DIAGNOSED_SCRIPT_RIGHTS, DIAGNOSED_BRANCH_RIGHTS, DIAGNOSED_OLD, DIAGNOSED_FOREIGN };

struct redis_diagnosis {
    const struct redis_rm *rm;
    bool lists_branches;
    rm_json_cb done;
    void *arg;
};

/* The agent names only the first problem that it finds, so the remedy for a setting lists them all. */
static const struct rm_remedy redis_remedies[] = {
    {"Sentinel", "check the Sentinels with SENTINEL MASTERS, or correct the settings (txadmin resource alter)"},
    {"hides its setting", "check that the server has " REDIS_DURABLE_SETTINGS
                          ". Then add assume_durable=yes (txadmin resource alter)"},
    {"CONFIG SET",
     "the server needs " REDIS_DURABLE_SETTINGS ". Use CONFIG SET for each, and then CONFIG REWRITE"},
    {"too many clients", "raise maxclients with CONFIG SET, or end idle clients with CLIENT KILL"},
    {"ssl-key: ", "correct the file's mode on the agent's machine; the agent keeps trying"},
    {"ACL", "run txadmin setup --regrant for this resource, or give the user the ACL rules in "
            "docs/operations/redis.md#the-agents-user"},
    {"password", "put the user's password into the agent's password_file. If the server has restarted, check "
                 "that it still has the user: ACL SETUSER lasts only with ACL SAVE or CONFIG REWRITE"},
    {"refuses db=", "correct the database's number (txadmin resource alter)"},
    {"connect", "start the server, or correct the settings (txadmin resource alter)"},
    {"", "correct that in the server, or name another server (txadmin resource alter)"},
};

const char *redis_connect_remedy(const char *why)
{
    return rm_report_find_remedy(why, redis_remedies);
}

static void redis_report_durability(cJSON *answer, const struct redis_settings *s)
{
    if (s->assume_durable)
        rm_report_finding(answer, "warning", "forced log",
                          "assume_durable=yes: the agent trusts the settings that the server hides",
                          "make sure that the server keeps " REDIS_DURABLE_SETTINGS
                          ". If the user may run CONFIG GET, "
                          "remove assume_durable (txadmin resource alter)");
    else
        rm_report_finding(answer, "ok", "forced log",
                          "prepared branches are forced to the disk, and never evicted", NULL);
}

static void redis_report_rights(cJSON *answer, const struct redis_settings *s, const redisReply *reply)
{
    const char *needed = redis_text_at(reply, DIAGNOSED_SCRIPT_RIGHTS);
    const char *missing = *needed != '\0' ? needed : redis_text_at(reply, DIAGNOSED_BRANCH_RIGHTS);
    char text[REDIS_FINDING_SIZE], remedy[REDIS_FINDING_SIZE];

    if (*missing == '\0') {
        rm_report_finding(answer, "ok", "rights",
                          "the user may run every command; your keys' permissions are not checked", NULL);
        return;
    }
    snprintf(
        text, sizeof text, "user \"%.100s\" lacks %s, so %s", s->user != NULL ? s->user : "default", missing,
        *needed != '\0' ? "the agent's scripts can fail" : "transactions with these commands are rolled back");
    snprintf(remedy, sizeof remedy, "add these rules%s with ACL SETUSER, then run ACL SAVE or CONFIG REWRITE",
             strstr(missing, "+publish") != NULL ? ", and &* for all channels," : "");
    rm_report_finding(answer, *needed != '\0' ? "error" : "warning", "rights", text, remedy);
}

static void redis_report_scripts(cJSON *answer, const struct redis_settings *s)
{
    char text[REDIS_FINDING_SIZE];
    struct tx_error e;
    unsigned n;

    if (s->scripts_file == NULL)
        return;
    if (redis_count_allowed(s, &n, &e) != TX_OK) {
        rm_report_finding(
            answer, "error", "scripts", e.msg,
            "correct that file on the agent's machine; until then the agent refuses every script");
        return;
    }
    snprintf(text, sizeof text, "scripts_file allows %u script%s", n, n == 1 ? "" : "s");
    rm_report_finding(answer, n > 0 ? "ok" : "warning", "scripts", text,
                      n > 0 ? NULL : "add the SHA-256 of each script to that file, or remove the setting");
}

static void redis_report_memory(cJSON *answer, const char *info)
{
    char field[32], text[REDIS_FINDING_SIZE];
    double used = strtod(redis_info_field(info, "used_memory", field, sizeof field), NULL);
    double limit = strtod(redis_info_field(info, "maxmemory", field, sizeof field), NULL);

    if (limit <= 0 || 100 * used / limit < (int)REDIS_FULL_PERCENT)
        return;
    snprintf(text, sizeof text, "the server uses %.0f%% of maxmemory, and refuses new branches at 100%%",
             100 * used / limit);
    rm_report_finding(answer, used >= limit ? "error" : "warning", "memory", text,
                      "raise maxmemory, or delete keys; check that the workers keep up with their queues");
}

/* INFO counts the good replicas only while min-replicas-to-write is in effect. */
static void redis_report_replicas(cJSON *answer, const struct redis_settings *s, const char *info)
{
    char field[32];

    if (strtoul(redis_info_field(info, "connected_slaves", field, sizeof field), NULL, 10) == 0)
        return;
    if (s->never_promoted != NULL)
        rm_report_finding(answer, "ok", "replicas", "never_promoted=all, so commits wait for none", NULL);
    else if (*redis_info_field(info, "min_slaves_good_slaves", field, sizeof field) != '\0')
        rm_report_finding(answer, "ok", "replicas", "the server refuses writes without enough replicas", NULL);
    else
        rm_report_finding(
            answer, "warning", "replicas",
            "the server has replicas, but accepts writes without them, which a failover would lose",
            "run CONFIG SET min-replicas-to-write 1 and CONFIG REWRITE on it and on each replica. Writes then "
            "fail while no replica is connected");
}

static void redis_report_branches(cJSON *answer, const redisReply *reply)
{
    const char *old = redis_text_at(reply, DIAGNOSED_OLD);
    char text[REDIS_FINDING_SIZE];

    snprintf(text, sizeof text, "prepared for more than an hour: %s", old);
    if (*old == '\0')
        rm_report_old_branches(answer, "", "");
    else
        rm_report_finding(answer, "warning", "in doubt", text,
                          "they block nobody, but their commands have not run; txadmin show <transaction> says "
                          "what they wait for");
    rm_report_orphans(answer, redis_text_at(reply, DIAGNOSED_FOREIGN), rm_redis_ops.by_hand);
}

static void redis_diagnosed(void *arg, const redisReply *reply, const char *error)
{
    struct redis_diagnosis *d = arg;
    cJSON *answer = cJSON_CreateObject();

    if (error != NULL) {
        rm_report_finding(answer, "error", "connection", error, redis_connect_remedy(error));
    } else {
        rm_report_finding(answer, "ok", "connection", "the server is a primary", NULL);
        redis_report_durability(answer, &d->rm->settings);
        redis_report_rights(answer, &d->rm->settings, reply);
        redis_report_scripts(answer, &d->rm->settings);
        redis_report_memory(answer, redis_text_at(reply, DIAGNOSED_INFO));
        redis_report_replicas(answer, &d->rm->settings, redis_text_at(reply, DIAGNOSED_INFO));
        rm_report_finding(answer, "ok", "restore points", "restore points and snapshots leave Redis out", NULL);
        if (d->lists_branches)
            redis_report_branches(answer, reply);
    }
    if (d->rm->sentinels != NULL)
        redis_sentinels_report(d->rm, answer);
    rm_report_send(answer, "out of memory", d->done, d->arg);
    free(d);
}

void redis_diagnose(struct rm *rm, const char *prefix, rm_json_cb done, void *arg)
{
    struct redis_diagnosis *d = memory_require(1, sizeof *d, "a diagnosis");
    char commands[REDIS_FINDING_SIZE];

    *d = (struct redis_diagnosis){redis_rm_of(rm), prefix != NULL, done, arg};
    redis_name_commands(commands, sizeof commands);
    redis_run(redis_rm_of(rm), REDIS_FIT_SERVER, redis_diagnose_lua,
              (const char *[]){prefix != NULL ? prefix : "", REDIS_SCRIPT_RIGHTS, commands, NULL},
              redis_diagnosed, d);
}
