/* refusals: a client's set of refusing resources. While it is empty, nothing here takes the mutex. */
#include "libtx/txn/requests/refusals.h"

#include <stdio.h>
#include <string.h>

/* Returns the entry with this name, or NULL. "" finds a free one. The caller must hold the client's mutex. */
static char *refusals_find(struct tx_client *client, const char *resource)
{
    static const char key;
    char(*names)[NAME_LIMIT + 1] = client_memory(client, &key, NOTE_LIMIT * sizeof *names);

    for (size_t i = 0; names != NULL && i < NOTE_LIMIT; i++) {
        if (strcmp(names[i], resource) == 0)
            return names[i];
    }
    return NULL;
}

void refusals_note(struct tx_client *client, const char *resource, bool has_refused)
{
    char *entry;

    if (!has_refused && client->n_refusals == 0)
        return;
    pthread_mutex_lock(&client->mutex);
    entry = refusals_find(client, resource);
    if (entry != NULL && !has_refused) {
        *entry = '\0';
        client->n_refusals--;
    } else if (entry == NULL && has_refused && (entry = refusals_find(client, "")) != NULL) {
        snprintf(entry, NAME_LIMIT + 1, "%s", resource);
        client->n_refusals++;
    }
    pthread_mutex_unlock(&client->mutex);
}

bool refusals_include(struct tx_client *client, const char *resource)
{
    bool is_included;

    if (client->n_refusals == 0)
        return false;
    pthread_mutex_lock(&client->mutex);
    is_included = refusals_find(client, resource) != NULL;
    pthread_mutex_unlock(&client->mutex);
    return is_included;
}

bool refusals_concern(const struct txn *t)
{
    for (size_t i = 0; i < t->n_branches; i++) {
        if (refusals_include(t->client, t->branches[i]->resource))
            return true;
    }
    return false;
}
