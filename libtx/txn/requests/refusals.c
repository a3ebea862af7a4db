/* refusals: a client's set of refusing resources. While it is empty, nothing here takes the mutex. */
#include "libtx/txn/requests/refusals.h"

void refusals_note(struct tx_client *client, const char *resource, bool has_refused)
{
    struct resource_notes *notes = &client->notes;
    struct resource_note *n;

    if (!has_refused && notes->n_refusals == 0)
        return;
    pthread_mutex_lock(&client->mutex);
    n = has_refused ? resource_notes_provide(notes, resource) : resource_notes_find(notes, resource);
    if (n != NULL) {
        notes->n_refusals = notes->n_refusals - n->has_refused + has_refused;
        n->has_refused = has_refused;
    }
    pthread_mutex_unlock(&client->mutex);
}

bool refusals_include(struct tx_client *client, const char *resource)
{
    const struct resource_note *n;
    bool is_included;

    if (client->notes.n_refusals == 0)
        return false;
    pthread_mutex_lock(&client->mutex);
    n = resource_notes_find(&client->notes, resource);
    is_included = n != NULL && n->has_refused;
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
