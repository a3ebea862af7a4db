/* list: joins the pages of a coordinator's list, and prints them as a table or as JSON. */
#include "coordinator/txadmin/list.h"

#include <inttypes.h>
#include <stdio.h>

#include "coordinator/txadmin/output.h"
#include "coordinator/txadmin/request.h"
#include "coordinator/txadmin/table.h"

/* Fetches one page: the items that follow `after` (NULL: from the beginning), at most `room` (0: no limit). */
static enum exit_status fetch_page(const struct arguments *a, const cJSON *question, const char *after,
                                   uint64_t room, cJSON **page)
{
    cJSON *q = cJSON_Duplicate(question, true);

    if (after != NULL)
        cJSON_AddStringToObject(q, "after", after);
    if (room > 0)
        json_add_number(q, "limit", room);
    return request_ask(a, q, page);
}

void list_move_items(cJSON *from, cJSON *to)
{
    cJSON *item;

    while ((item = cJSON_DetachItemFromArray(from, 0)) != NULL) {
        if (!cJSON_AddItemToArray(to, item))
            cJSON_Delete(item); /* `to` is NULL */
    }
}

enum exit_status list_fetch(const struct arguments *a, const cJSON *question, const char *name, cJSON **answer)
{
    enum exit_status status = fetch_page(a, question, NULL, a->limit, answer);
    cJSON *items, *page, *next;
    uint64_t n;

    if (status != EXIT_DONE)
        return status;
    items = json_member(*answer, name);
    n = (uint64_t)cJSON_GetArraySize(items);
    next = cJSON_DetachItemFromObjectCaseSensitive(*answer, "next");
    while (next != NULL && (a->limit == 0 || n < a->limit)) {
        status = fetch_page(a, question, next->valuestring, a->limit == 0 ? 0 : a->limit - n, &page);
        cJSON_Delete(next);
        if (status != EXIT_DONE) {
            cJSON_Delete(*answer);
            return status;
        }
        n += (uint64_t)cJSON_GetArraySize(json_member(page, name));
        list_move_items(json_member(page, name), items);
        next = cJSON_DetachItemFromObjectCaseSensitive(page, "next");
        cJSON_Delete(page);
    }
    cJSON_DeleteItemFromObjectCaseSensitive(*answer, "truncated");
    cJSON_AddBoolToObject(*answer, "truncated", next != NULL);
    cJSON_Delete(next);
    return EXIT_DONE;
}

void list_print_table(const cJSON *answer, const struct list *l)
{
    const cJSON *items, *item;
    struct table table;

    items = json_member(answer, l->name);
    table_init(&table, l->columns);
    cJSON_ArrayForEach(item, items)
    {
        l->add_row(&table, item);
    }
    if (cJSON_GetArraySize(items) == 0)
        printf("%s\n", l->none);
    table_print(&table);
    if (json_is_true(answer, "truncated"))
        printf("(the first %d of %" PRIu64 ")\n", cJSON_GetArraySize(items), number_of(answer, "total"));
    if (*json_text(answer, "unseen") != '\0')
        printf("(this list may be incomplete: %s)\n", json_text(answer, "unseen"));
}

enum exit_status list_print(const struct arguments *a, cJSON *question, const struct list *l)
{
    cJSON *answer;
    enum exit_status status = list_fetch(a, question, l->name, &answer);

    cJSON_Delete(question);
    if (status != EXIT_DONE)
        return status;
    if (a->json)
        return request_print_answer(answer);
    list_print_table(answer, l);
    cJSON_Delete(answer);
    return EXIT_DONE;
}
