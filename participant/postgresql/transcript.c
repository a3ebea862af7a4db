/* transcript: collects tags and notices within a fixed size. */
#include "participant/postgresql/transcript.h"

#include <stdlib.h>
#include <string.h>

#include "libtx/shared/util/utf8.h"

enum {
    NOTICES_KEPT = 100, /* applies to warnings and to other notices, so that those cannot crowd them out */
    FIELD_SIZE = 1000,
};

void pg_transcript_begin(struct pg_transcript *t, bool is_new_login)
{
    pg_transcript_release(t);
    t->json = cJSON_CreateObject();
    cJSON_AddBoolToObject(t->json, "is_new_login", is_new_login);
    t->tags = cJSON_AddArrayToObject(t->json, "tags");
    t->notices = cJSON_AddArrayToObject(t->json, "notices");
}

static void append(cJSON *array, cJSON *item)
{
    if (!cJSON_AddItemToArray(array, item))
        cJSON_Delete(item);
}

static void describe(cJSON *o, unsigned statement, const PGresult *r)
{
    static const struct {
        const char *name;
        int code;
    } fields[] = {{"severity", PG_DIAG_SEVERITY_NONLOCALIZED},
                  {"sqlstate", PG_DIAG_SQLSTATE},
                  {"message", PG_DIAG_MESSAGE_PRIMARY},
                  {"detail", PG_DIAG_MESSAGE_DETAIL},
                  {"hint", PG_DIAG_MESSAGE_HINT},
                  {"context", PG_DIAG_CONTEXT}};
    const char *position = PQresultErrorField(r, PG_DIAG_STATEMENT_POSITION);
    char text[FIELD_SIZE];

    cJSON_AddNumberToObject(o, "statement", statement);
    for (size_t i = 0; i < sizeof fields / sizeof *fields; i++) {
        const char *value = PQresultErrorField(r, fields[i].code);

        if (value == NULL)
            continue;
        utf8_format(text, sizeof text, "%.*s", FIELD_SIZE, value);
        cJSON_AddStringToObject(o, fields[i].name, text);
    }
    if (position != NULL)
        cJSON_AddNumberToObject(o, "position", (double)strtoul(position, NULL, 10));
}

void pg_transcript_add_notice(struct pg_transcript *t, unsigned statement, const PGresult *r)
{
    const char *severity = PQresultErrorField(r, PG_DIAG_SEVERITY_NONLOCALIZED);
    unsigned *n = severity != NULL && strcmp(severity, "WARNING") == 0 ? &t->n_warnings : &t->n_others;
    cJSON *notice;

    if (t->json == NULL)
        return;
    if (*n == NOTICES_KEPT) {
        t->n_omitted++;
        return;
    }
    ++*n;
    notice = cJSON_CreateObject();
    describe(notice, statement, r);
    append(t->notices, notice);
}

void pg_transcript_add_result(struct pg_transcript *t, unsigned statement, const PGresult *r)
{
    if (t->json == NULL || r == NULL || PQresultStatus(r) == PGRES_PIPELINE_ABORTED)
        return;
    if (PQresultStatus(r) == PGRES_FATAL_ERROR)
        describe(cJSON_AddObjectToObject(t->json, "error"), statement, r);
    else
        append(t->tags, cJSON_CreateString(PQcmdStatus((PGresult *)(uintptr_t)r)));
}

static bool has_setting(const PGconn *pg, const char *name, const char *value)
{
    const char *found = PQparameterStatus(pg, name);

    return found != NULL && strcmp(found, value) == 0;
}

char *pg_transcript_finish(struct pg_transcript *t, const PGconn *pg)
{
    char *text;

    if (t->json == NULL)
        return NULL;
    cJSON_AddNumberToObject(t->json, "omitted", (double)t->n_omitted);
    cJSON_AddBoolToObject(t->json, "counts_bytes", has_setting(pg, "server_encoding", "SQL_ASCII"));
    text = cJSON_PrintUnformatted(t->json);
    pg_transcript_release(t);
    return text;
}

void pg_transcript_release(struct pg_transcript *t)
{
    cJSON_Delete(t->json);
    *t = (struct pg_transcript){0};
}
