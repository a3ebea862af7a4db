/* check: tests a Redis resource for the operator; see driver.h. It makes doctor's checks, and then prepares and
 * rolls back an empty branch. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/util/json.h"
#include "libtx/shared/util/memory.h"
#include "participant/redis/driver.h"
#include "participant/rm/report.h"

struct redis_trial {
    struct rm *rm;
    char gid[GID_SIZE];
    cJSON *answer;
    rm_json_cb done;
    void *arg;
};

static void redis_trial_end(struct redis_trial *t)
{
    rm_report_send(t->answer, "out of memory", t->done, t->arg);
    free(t);
}

/* `problem` is NULL after a success. */
static void redis_trial_report(struct redis_trial *t, const char *problem)
{
    rm_report_check(t->answer, "prepare and roll back", problem != NULL ? problem : "done with an empty branch",
                    problem != NULL ? "see the server's log; recovery rolls back what is left" : NULL);
    redis_trial_end(t);
}

static void redis_trial_rolled_back(void *arg, const struct rm_answer *a)
{
    const char *problem = a->text != NULL ? a->text : "the branch has vanished";

    redis_trial_report(arg, a->outcome == RM_DONE ? NULL : problem);
}

static void redis_trial_prepared(void *arg, const redisReply *reply, const char *error)
{
    struct redis_trial *t = arg;

    if (strcmp(redis_text_at(reply, 0), "prepared") == 0)
        redis_rollback(t->rm, &(struct rm_prepared){.gid = t->gid}, redis_trial_rolled_back, t);
    else
        redis_trial_report(t, error != NULL ? error : redis_text_at(reply, 1));
}

/* Adds a finding as a check, and returns whether that has passed. A warning passes, because commits work. */
static bool redis_trial_add_finding(struct redis_trial *t, const cJSON *finding)
{
    const char *remedy = json_string(finding, "remedy");
    bool passes = strcmp(json_text(finding, "level"), "error") != 0;
    char text[4 * TEXT_LIMIT];

    snprintf(text, sizeof text, "%s%s%s", json_text(finding, "text"), passes && remedy != NULL ? "; " : "",
             passes && remedy != NULL ? remedy : "");
    rm_report_check(t->answer, json_text(finding, "check"), text, passes ? NULL : remedy);
    return passes;
}

static void redis_trial_diagnosed(void *arg, const char *json, const char *error)
{
    struct redis_trial *t = arg;
    struct redis_rm *rm = redis_rm_of(t->rm);
    cJSON *diagnosis = json != NULL ? json_parse(json) : NULL;
    const cJSON *finding;
    bool passes = true;
    char began[24];

    if (diagnosis == NULL) {
        redis_trial_report(t, error != NULL ? error : "the server's answer is not valid text");
        return;
    }
    cJSON_ArrayForEach(finding, json_member(diagnosis, "findings"))
    {
        passes = redis_trial_add_finding(t, finding) && passes;
    }
    cJSON_Delete(diagnosis);
    snprintf(began, sizeof began, "%llu", (unsigned long long)rm->server_time_ms);
    if (passes)
        redis_run(rm, REDIS_FIT_SERVER, redis_prepare_lua, (const char *[]){"prepare", t->gid, began, "", NULL},
                  redis_trial_prepared, t);
    else
        redis_trial_end(t);
}

void redis_check_setup(struct rm *rm, const char *gid, rm_json_cb done, void *arg)
{
    struct redis_trial *t = memory_require(1, sizeof *t, "a test");

    *t = (struct redis_trial){.rm = rm, .answer = cJSON_CreateObject(), .done = done, .arg = arg};
    snprintf(t->gid, sizeof t->gid, "%s", gid);
    redis_diagnose(rm, NULL, redis_trial_diagnosed, t);
}
