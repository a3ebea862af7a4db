/* inspect: shows a prepared branch to the operator; see driver.h. Values may be private, so they never leave
 * the server. */
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/util/json.h"
#include "libtx/shared/util/memory.h"
#include "participant/redis/driver.h"
#include "participant/rm/report.h"

#define REDIS_LISTED_COMMANDS "50"

/* The elements of the script's reply */
enum { INSPECTED_STATE, INSPECTED_COUNT, INSPECTED_COMMANDS };

struct redis_inspection {
    rm_json_cb done;
    void *arg;
};

static cJSON *redis_describe_branch(const redisReply *reply)
{
    cJSON *answer = cJSON_CreateObject(), *commands = cJSON_AddArrayToObject(answer, "commands");

    cJSON_AddBoolToObject(answer, "prepared", strcmp(redis_text_at(reply, INSPECTED_STATE), "prepared") == 0);
    cJSON_AddArrayToObject(answer, "locks");
    cJSON_AddArrayToObject(answer, "blocked");
    json_add_number(answer, "command_count", redis_number_at(reply, INSPECTED_COUNT));
    for (size_t i = INSPECTED_COMMANDS; commands != NULL && i < reply->elements; i += 2) {
        cJSON *command = cJSON_CreateObject();

        cJSON_AddStringToObject(command, "command", redis_text_at(reply, i));
        cJSON_AddStringToObject(command, "key", redis_text_at(reply, i + 1));
        cJSON_AddItemToArray(commands, command);
    }
    return answer;
}

static void redis_inspected(void *arg, const redisReply *reply, const char *error)
{
    struct redis_inspection *i = arg;

    if (error != NULL)
        i->done(i->arg, NULL, error);
    else
        rm_report_send(redis_describe_branch(reply), "out of memory", i->done, i->arg);
    free(i);
}

void redis_inspect(struct rm *rm, const char *gid, rm_json_cb done, void *arg)
{
    struct redis_inspection *i = memory_require(1, sizeof *i, "an inquiry");

    *i = (struct redis_inspection){done, arg};
    redis_run(redis_rm_of(rm), REDIS_ANY_SERVER, redis_inspect_lua,
              (const char *[]){gid, REDIS_LISTED_COMMANDS, NULL}, redis_inspected, i);
}
