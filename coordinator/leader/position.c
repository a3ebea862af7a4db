/* position: writes the question "lineage", and reads its answer; see position.h. */
#include "coordinator/leader/position.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/util/json.h"

#define POSITION_DATABASE " db="

cJSON *position_write_question(const struct leader *ld, const char *resource)
{
    cJSON *question = cJSON_CreateObject();
    char text[TEXT_LIMIT + 1], *database;

    snprintf(text, sizeof text, "%s", ledger_get_position(ld->ledger, resource).text);
    database = strstr(text, POSITION_DATABASE);
    if (database != NULL)
        *database = '\0';
    if (cJSON_AddStringToObject(question, "lineage", resource) != NULL &&
        cJSON_AddStringToObject(question, "position", text) != NULL)
        return question;
    cJSON_Delete(question);
    return NULL;
}

static uint64_t position_database(const struct leader *ld, const char *resource)
{
    const char *part = strstr(ledger_get_position(ld->ledger, resource).text, POSITION_DATABASE);

    return part != NULL ? strtoull(part + strlen(POSITION_DATABASE), NULL, 16) : 0;
}

bool position_read_answer(const struct leader *ld, const struct agent_resource *from, const cJSON *json,
                          struct position_answer *out)
{
    const char *text = json_string(json, "position"), *lacks = json_text(json, "lacks");
    uint64_t logged = position_database(ld, from->served->name);
    uint64_t reached = from->server.generation != 0 ? from->server.id.database : 0;
    char database[32] = "";

    if (text == NULL)
        return false;
    *out = (struct position_answer){.lacks = *lacks != '\0' ? lacks : NULL,
                                    .is_successor = json_is_true(json, "successor"),
                                    .lacks_reference = json_is_true(json, "lacks_witness")};
    if (server_id_databases_differ(logged, reached)) {
        out->lacks = "branches were committed in a database of another name";
        out->is_successor = true;
    }
    if (reached != 0 || logged != 0)
        snprintf(database, sizeof database, POSITION_DATABASE "%016" PRIx64, reached != 0 ? reached : logged);
    return snprintf(out->position, sizeof out->position, "%s%s", text, database) <= TEXT_LIMIT;
}
