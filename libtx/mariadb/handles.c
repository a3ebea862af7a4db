/* handles: keeps a small table of sessions in each client, keyed by handle and thread. */
#include "libtx/mariadb/handles.h"

enum { HANDLE_LIMIT = 512 };

struct handle_entry {
    const void *handle;
    unsigned long thread;
    struct mariadb_session_facts session;
};

struct handle_table {
    size_t n_added;
    struct handle_entry entries[HANDLE_LIMIT];
};

/* The caller must hold the client's mutex. */
static struct handle_entry *handles_find(struct tx_client *client, const void *handle, bool adds)
{
    static const char owner = 0;
    struct handle_table *table = client_memory(client, &owner, sizeof *table);

    if (table == NULL)
        return NULL;
    for (size_t i = 0; i < table->n_added && i < HANDLE_LIMIT; i++) {
        if (table->entries[i].handle == handle)
            return &table->entries[i];
    }
    return adds ? &table->entries[table->n_added++ % HANDLE_LIMIT] : NULL;
}

void mariadb_handles_recall(struct tx_client *client, const void *handle, unsigned long thread,
                            struct mariadb_session_facts *session)
{
    const struct handle_entry *entry;

    pthread_mutex_lock(&client->mutex);
    entry = handles_find(client, handle, false);
    if (entry != NULL && entry->thread == thread)
        *session = entry->session;
    pthread_mutex_unlock(&client->mutex);
}

void mariadb_handles_store(struct tx_client *client, const void *handle, unsigned long thread,
                           const struct mariadb_session_facts *session)
{
    struct handle_entry *entry;

    pthread_mutex_lock(&client->mutex);
    entry = handles_find(client, handle, true);
    if (entry != NULL)
        *entry = (struct handle_entry){handle, thread, *session};
    pthread_mutex_unlock(&client->mutex);
}
