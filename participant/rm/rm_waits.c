/* rm_waits: see rm_waits.h. */
#include "participant/rm/rm_waits.h"

#include <stdlib.h>

#include "libtx/shared/util/json.h"

cJSON *rm_waits_new(const char *server)
{
    cJSON *answer = cJSON_CreateObject();

    cJSON_AddStringToObject(answer, "server", server);
    cJSON_AddArrayToObject(answer, "branches");
    cJSON_AddArrayToObject(answer, "waits");
    return answer;
}

static cJSON *waits_add_session(cJSON *answer, const char *list, uint64_t backend)
{
    cJSON *array = cJSON_GetObjectItem(answer, list), *o = array != NULL ? cJSON_CreateObject() : NULL;

    json_add_number(o, "backend", backend);
    cJSON_AddItemToArray(array, o);
    return o;
}

void rm_waits_add_branch(cJSON *answer, uint64_t backend, const char *gid)
{
    cJSON_AddStringToObject(waits_add_session(answer, "branches", backend), "gid", gid);
}

void rm_waits_add(cJSON *answer, const char *const row[RM_WAIT_COLUMNS])
{
    cJSON *o = waits_add_session(answer, "waits", strtoull(row[RM_WAIT_BACKEND], NULL, 10));

    json_add_number(o, "statement", strtoull(row[RM_WAIT_STATEMENT], NULL, 10));
    cJSON_AddStringToObject(o, "query", row[RM_WAIT_QUERY]);
    cJSON_AddStringToObject(o, "holders", row[RM_WAIT_HOLDERS]);
}
