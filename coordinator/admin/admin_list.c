/* admin_list: lists of limited size in an answer to an operator. See admin_task.h. */
#include <stdio.h>
#include <string.h>

#include "coordinator/admin/admin_task.h"

void admin_add_text(cJSON *object, const char *name, const char *text)
{
    if (text != NULL)
        cJSON_AddStringToObject(object, name, text);
    else
        cJSON_AddNullToObject(object, name);
}

void admin_list_init(struct admin_list *list, const struct admin_task *t)
{
    memset(list, 0, sizeof *list);
    buf_init(&list->text);
    list->limit = admin_task_number(t, "limit", UINT64_MAX);
    list->first = json_member(t->question, "after") == NULL;
}

bool admin_list_full(const struct admin_list *list)
{
    /* After one item did not fit, the list takes no later ones. Otherwise the next page would skip that
     * item. */
    return list->taken < list->total || list->taken == list->limit;
}

bool admin_list_add(struct admin_list *list, cJSON *item, const char *key)
{
    char *text = admin_list_full(list) ? NULL : cJSON_PrintUnformatted(item);
    size_t len = text == NULL ? 0 : strlen(text);

    cJSON_Delete(item);
    list->total++;
    if (text != NULL && list->text.len + len < ADMIN_LIST_BYTES) {
        buf_put_u8(&list->text, list->taken == 0 ? '[' : ',');
        buf_put_bytes(&list->text, text, len);
        snprintf(list->next, sizeof list->next, "%s", key);
        list->taken++;
    }
    cJSON_free(text);
    return list->first || list->taken == list->total;
}

int admin_list_end(struct admin_list *list, cJSON *answer, const char *name, struct tx_error *e)
{
    bool failed;

    buf_put_bytes(&list->text, list->taken == 0 ? "[]" : "]", list->taken == 0 ? 3 : 2);
    failed = list->text.failed || cJSON_AddRawToObject(answer, name, (char *)list->text.data) == NULL;
    if (list->first)
        json_add_number(answer, "total", list->total);
    cJSON_AddBoolToObject(answer, "truncated", list->taken < list->total);
    if (list->taken > 0 && list->taken < list->total)
        cJSON_AddStringToObject(answer, "next", list->next);
    buf_release(&list->text);
    return failed ? err_set(e, TX_ENOMEM, "no memory for the answer") : TX_OK;
}
