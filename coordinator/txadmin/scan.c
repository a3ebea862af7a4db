/* scan: asks for a new scan of all resources, and then for the leader's list of transactions. */
#include "coordinator/txadmin/scan.h"

#include "coordinator/txadmin/list.h"
#include "coordinator/txadmin/request.h"

static void drop_answered(cJSON *resources)
{
    for (cJSON *r = cJSON_GetArrayItem(resources, 0), *next; r != NULL; r = next) {
        next = r->next;
        if (*json_text(r, "unanswered") == '\0')
            cJSON_Delete(cJSON_DetachItemViaPointer(resources, r));
    }
}

enum exit_status scan_transactions(const struct arguments *a, const char *filter, cJSON **answer)
{
    cJSON *scanned, *question;
    enum exit_status status = request_ask(a, request_question("look"), &scanned);

    if (status != EXIT_DONE)
        return status;
    question = request_question("transactions");
    if (filter != NULL)
        cJSON_AddTrueToObject(question, filter);
    status = list_fetch(a, question, "transactions", answer);
    if (status == EXIT_DONE) {
        drop_answered(json_member(scanned, "resources"));
        cJSON_AddItemToObjectCS(*answer, "unanswered",
                                cJSON_DetachItemFromObjectCaseSensitive(scanned, "resources"));
    }
    cJSON_Delete(question);
    cJSON_Delete(scanned);
    return status;
}
