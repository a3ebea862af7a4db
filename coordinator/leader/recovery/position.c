/* position: keeps the database's part of a position from agents, and adds it to their answers. */
#include "coordinator/leader/recovery/position.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define POSITION_DATABASE " db="
#define POSITION_NO_DATABASE POSITION_DATABASE "0000000000000000"
#define POSITION_COUNT " witness="

enum { DATABASE_TEXT_SIZE = 64 };

/* 0: unknown. */
struct database {
    uint64_t name; /* server_id.database */
    uint32_t oid, schema_oid;
};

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

static struct database position_database(const struct leader *ld, const char *resource)
{
    const char *part = strstr(ledger_get_position(ld->ledger, resource).text, POSITION_DATABASE);
    struct database d = {0};

    if (part != NULL)
        (void)sscanf(part, POSITION_DATABASE "%16" SCNx64 " oid=%10" SCNu32 " schema=%10" SCNu32, &d.name,
                     &d.oid, &d.schema_oid);
    return d;
}

static bool oids_differ(uint32_t a, uint32_t b)
{
    return a != 0 && b != 0 && a != b;
}

/* Returns why `reached` is not the database in which branches were committed, or NULL. Compares the names only
 * if an oid is unknown, so that a renamed database passes. */
static const char *database_difference(struct database logged, struct database reached)
{
    if (server_id_databases_differ(logged.name, reached.name) && (logged.oid == 0 || logged.oid != reached.oid))
        return "branches were committed in a database of another name";
    if (oids_differ(logged.oid, reached.oid))
        return "the database was created anew after branches were committed in it";
    if (oids_differ(logged.schema_oid, reached.schema_oid))
        return "its schema assent was created anew, as by restoring a dump";
    return NULL;
}

/* Keeps the logged parts that the agent does not report. */
static void database_format(struct database logged, struct database reached, char out[DATABASE_TEXT_SIZE])
{
    const struct database d = {reached.name != 0 ? reached.name : logged.name,
                               reached.oid != 0 ? reached.oid : logged.oid,
                               reached.schema_oid != 0 ? reached.schema_oid : logged.schema_oid};

    *out = '\0';
    if (d.oid != 0)
        snprintf(out, DATABASE_TEXT_SIZE, POSITION_DATABASE "%016" PRIx64 " oid=%" PRIu32 " schema=%" PRIu32,
                 d.name, d.oid, d.schema_oid);
    else if (d.name != 0)
        snprintf(out, DATABASE_TEXT_SIZE, POSITION_DATABASE "%016" PRIx64, d.name);
}

bool position_read_answer(const struct leader *ld, const struct agent_resource *from, const cJSON *json,
                          struct position_answer *out)
{
    struct database logged = position_database(ld, from->served->name), reached;
    char database[DATABASE_TEXT_SIZE];
    struct lineage_answer a;
    const char *difference;

    if (!lineage_answer_read(json, &a))
        return false;
    reached = (struct database){from->server.generation != 0 ? from->server.id.database : 0, a.database_oid,
                                a.schema_oid};
    difference = database_difference(logged, reached);
    *out = (struct position_answer){.lacks = *a.lacks != '\0' ? a.lacks : difference,
                                    .is_unproven = *a.lacks != '\0' ? a.is_unrelated : difference != NULL,
                                    .is_successor = a.is_successor || difference != NULL,
                                    .lacks_reference = a.lacks_reference};
    (void)sscanf(a.position, "%*s %9" SCNu32, &out->timeline);
    database_format(logged, reached, database);
    return snprintf(out->position, sizeof out->position, "%s%s", a.position, database) <= TEXT_LIMIT;
}

/* ◆ Ignores the count beside a problem, whose record may have brought an earlier position back. */
uint64_t position_get_count(const struct leader *ld, const char *resource)
{
    const struct ledger_position p = ledger_get_position(ld->ledger, resource);
    const char *part = strstr(p.text, POSITION_COUNT);

    return part != NULL && *p.problem == '\0' ? strtoull(part + strlen(POSITION_COUNT), NULL, 10) : 0;
}

/* Appends a count only after the database's part, because agents get only the text before that. It writes an
 * unknown database as zeros, because an invented name would later refuse the real one. */
void position_append_count(const struct leader *ld, const char *resource, uint64_t next_count,
                           uint64_t least_count, char position[TEXT_LIMIT + 1])
{
    const char *logged = ledger_get_position(ld->ledger, resource).text;
    const char *database = strstr(position, POSITION_DATABASE) == NULL ? POSITION_NO_DATABASE : "";
    uint64_t count = position_get_count(ld, resource);
    char counted[TEXT_LIMIT + 1];
    size_t n = (size_t)snprintf(counted, sizeof counted, "%s%s" POSITION_COUNT, position, database);

    if (n >= sizeof counted)
        return;
    if (next_count != 0 && (strncmp(logged, counted, n) != 0 || count < least_count))
        count = next_count;
    if (count != 0 && (size_t)snprintf(counted + n, sizeof counted - n, "%" PRIu64, count) < sizeof counted - n)
        strcpy(position, counted);
}
