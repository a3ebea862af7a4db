/* rm_inspect_kit: logs a driver's reports for operators as lines of text (rm_kit.h). */
#ifndef ASSENT_TESTS_RM_INSPECT_KIT_H
#define ASSENT_TESTS_RM_INSPECT_KIT_H

#include <cjson/cJSON.h>

#include "tests/unit/participant/rm_kit.h"

static inline const char *kit_text_of(const cJSON *finding, const char *field)
{
    const char *text = cJSON_GetStringValue(cJSON_GetObjectItem(finding, field));

    return text == NULL ? "-" : text;
}

static inline void kit_found(void *arg, const char *json, const char *error)
{
    cJSON *o = json == NULL ? NULL : cJSON_Parse(json);
    const cJSON *f;

    kit_keep_text(arg, error);
    if (json == NULL)
        kit_log(arg, "error%s\n", kit_why(error));
    cJSON_ArrayForEach(f, cJSON_GetObjectItem(o, "findings"))
    {
        if (strcmp(kit_text_of(f, "check"), "keepalive") == 0) /* tested with real servers */
            continue;
        /* The text for a lost connection depends on the client library, so it is left out. */
        kit_log(arg, "%s %s: %s; %.40s\n", kit_text_of(f, "level"), kit_text_of(f, "check"),
                strcmp(kit_text_of(f, "check"), "connection") == 0 && *kit_text_of(f, "level") == 'e'
                    ? "lost"
                    : kit_text_of(f, "text"),
                kit_text_of(f, "remedy"));
    }
    cJSON_Delete(o);
}

static inline void kit_on_inspected(void *arg, const char *text, const char *error)
{
    kit_keep_text(arg, error);
    kit_log(arg, "%s%s\n", text == NULL ? "-" : text, text == NULL ? kit_why(error) : "");
}

static inline void kit_listed(void *arg, const struct rm_list *l)
{
    kit_log(arg, "%d of %u, %u in doubt, the oldest for %u ms\n", l->n, l->total, l->in_doubt,
            (unsigned)l->oldest_ms);
    for (int i = 0; i < l->n; i++)
        kit_log(arg, "%s %u %s\n", l->found[i].gid, (unsigned)l->found[i].age_ms,
                l->found[i].evidence == NULL ? "-" : l->found[i].evidence);
}

/* Logs the result of a resource test and marks the test as finished. */
static inline void kit_checked(void *arg, const char *json, const char *error)
{
    struct rm_kit *k = arg;
    cJSON *o = json == NULL ? NULL : cJSON_Parse(json);
    const cJSON *c;

    kit_log(k, "%s", kit_why(error));
    cJSON_ArrayForEach(c, cJSON_GetObjectItem(o, "checks"))
    {
        bool ok = cJSON_IsTrue(cJSON_GetObjectItem(c, "ok")),
             lost = !ok && strcmp(kit_text_of(c, "check"), "connection") == 0;

        kit_log(k, "%s %s: %s; %.40s\n", ok ? "ok" : "bad", kit_text_of(c, "check"),
                lost ? "lost" : kit_text_of(c, "text"), kit_text_of(c, "remedy"));
    }
    cJSON_Delete(o);
    k->tried = true;
}

/* Runs the driver's resource test to its end. */
static inline void kit_try(struct rm_kit *k)
{
    kit_ops->check_setup(k->rm, k->kind->gid, kit_checked, k);
    kit_settle(k);
    assert_true(k->tried);
}

#endif
