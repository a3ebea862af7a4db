/* position: keeps the database's part of a position from agents, and adds it to their answers. */
#include "coordinator/leader/position.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define POSITION_DATABASE " db="

struct agent_question position_make_question(const struct leader *ld, const char *resource,
                                             char text[TEXT_LIMIT + 1])
{
    char *database;

    snprintf(text, TEXT_LIMIT + 1, "%s", ledger_get_position(ld->ledger, resource).text);
    database = strstr(text, POSITION_DATABASE);
    if (database != NULL)
        *database = '\0';
    return (struct agent_question){.kind = QUESTION_LINEAGE, .resource = resource, .lineage.position = text};
}

static uint64_t position_database(const struct leader *ld, const char *resource)
{
    const char *part = strstr(ledger_get_position(ld->ledger, resource).text, POSITION_DATABASE);

    return part != NULL ? strtoull(part + strlen(POSITION_DATABASE), NULL, 16) : 0;
}

bool position_read_answer(const struct leader *ld, const struct agent_resource *from, const cJSON *json,
                          struct position_answer *out)
{
    uint64_t logged = position_database(ld, from->served->name);
    uint64_t reached = from->server.generation != 0 ? from->server.id.database : 0;
    char database[32] = "";
    struct lineage_answer a;

    if (!lineage_answer_read(json, &a))
        return false;
    *out = (struct position_answer){.lacks = *a.lacks != '\0' ? a.lacks : NULL,
                                    .is_successor = a.is_successor,
                                    .lacks_reference = a.lacks_reference};
    if (server_id_databases_differ(logged, reached)) {
        out->lacks = "branches were committed in a database of another name";
        out->is_successor = true;
    }
    if (reached != 0 || logged != 0)
        snprintf(database, sizeof database, POSITION_DATABASE "%016" PRIx64, reached != 0 ? reached : logged);
    return snprintf(out->position, sizeof out->position, "%s%s", a.position, database) <= TEXT_LIMIT;
}
