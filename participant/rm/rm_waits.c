/* rm_waits: see rm_waits.h. */
#include "participant/rm/rm_waits.h"

#include <stdlib.h>

#include "libtx/shared/util/json.h"
#include "libtx/shared/util/utf8.h"

/* An answer that exceeds a message is lost. JSON needs up to six bytes for a character, so only the first waits
 * get their statement's text. */
enum { WAITS_WITH_TEXT = 128, WAITS_TEXT_SIZE = 1024 };

cJSON *rm_waits_new(const char *server)
{
    cJSON *answer = cJSON_CreateObject();

    cJSON_AddStringToObject(answer, "server", server);
    cJSON_AddArrayToObject(answer, "stamps");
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

void rm_waits_add_stamp(cJSON *answer, uint64_t backend, uint64_t stamp)
{
    json_add_number(waits_add_session(answer, "stamps", backend), "stamp", stamp);
}

void rm_waits_add_branch(cJSON *answer, uint64_t backend, uint64_t stamp, const char *gid)
{
    cJSON *o = waits_add_session(answer, "branches", backend);

    cJSON_AddStringToObject(o, "gid", gid);
    json_add_number(o, "stamp", stamp);
}

void rm_waits_add(cJSON *answer, const char *const row[RM_WAIT_COLUMNS])
{
    cJSON *o = waits_add_session(answer, "waits", strtoull(row[RM_WAIT_BACKEND], NULL, 10));
    char query[WAITS_TEXT_SIZE] = "";

    if (cJSON_GetArraySize(cJSON_GetObjectItem(answer, "waits")) <= WAITS_WITH_TEXT)
        utf8_format(query, sizeof query, "%s", row[RM_WAIT_QUERY]);
    json_add_number(o, "statement", strtoull(row[RM_WAIT_STATEMENT], NULL, 10));
    cJSON_AddStringToObject(o, "query", query);
    cJSON_AddStringToObject(o, "holders", row[RM_WAIT_HOLDERS]);
}
