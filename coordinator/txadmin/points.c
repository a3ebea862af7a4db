/* points: see points.h. */
#include "coordinator/txadmin/points.h"

#include <stdio.h>
#include <string.h>

#include "libtx/libtx.h"
#include "libtx/shared/protocol/words.h"
#include "libtx/shared/util/json.h"

enum { POINTS_TIMEOUT_MS = 30000 /* covers the checks, waiting for another attempt, and the commit pause */ };

/* Adds the comma-separated resource names as the array "without". Returns false if a name is invalid. */
static bool add_without(cJSON *to, const char *names)
{
    cJSON *list = cJSON_AddArrayToObject(to, "without");
    char name[NAME_LIMIT + 2];

    while (names != NULL && *(names += strspn(names, ", ")) != '\0') {
        size_t n = strcspn(names, ", ");

        snprintf(name, sizeof name, "%.*s", (int)n, names);
        if (!wire_name_valid(name))
            return false;
        cJSON_AddItemToArray(list, cJSON_CreateString(name));
        names += n;
    }
    return true;
}

enum exit_status points_fail(const struct arguments *a, enum exit_status status)
{
    if (a->json)
        caller_print_failure(status == EXIT_USAGE ? TX_EINVAL : TX_EIO);
    return status;
}

unsigned points_timeout_ms(const struct arguments *a)
{
    return a->timeout_given ? a->timeout_ms : POINTS_TIMEOUT_MS;
}

enum exit_status points_ask(const struct arguments *a, const char *verb, const char *name, cJSON **answer)
{
    cJSON *question = caller_question(verb);
    struct arguments with_timeout = *a;
    enum exit_status status;

    *answer = NULL;
    if (!add_without(question, a->without)) {
        cJSON_Delete(question);
        complain("--without takes names of resources, separated by commas");
        return points_fail(a, EXIT_USAGE);
    }
    with_timeout.timeout_ms = points_timeout_ms(a);
    cJSON_AddStringToObject(question, "name", name);
    json_add_number(question, "max_pause_ms", a->max_pause_ms);
    status = caller_ask(&with_timeout, question, answer);
    if (status == EXIT_DONE)
        (void)add_without(*answer, a->without);
    return status;
}
