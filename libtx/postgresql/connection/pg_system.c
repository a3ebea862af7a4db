/* pg_system: see pg_system.h. */
#include "libtx/postgresql/connection/pg_system.h"

#include <string.h>

/* Connections lie at the same place of each thread's heap, so all of an address counts (Fibonacci hashing:
 * Knuth, The Art of Computer Programming, 6.4). */
static size_t system_place(const void *conn)
{
    return (size_t)(((uint64_t)(uintptr_t)conn * 0x9e3779b97f4a7c15U) >> 56) % PG_SYSTEMS;
}

/* The connection's slot, or NULL. */
static struct pg_system *system_slot(struct pg_systems *s, const void *conn)
{
    size_t place = system_place(conn);

    for (size_t i = 0; i < PG_SYSTEMS_NEAR; i++) {
        struct pg_system *slot = &s->slots[(place + i) % PG_SYSTEMS];

        if (slot->conn == conn)
            return slot;
    }
    return NULL;
}

/* Where there is no room near its place the oldest one goes. */
static struct pg_system *system_room(struct pg_systems *s, const void *conn)
{
    size_t place = system_place(conn);
    struct pg_system *oldest = &s->slots[place];

    for (size_t i = 1; i < PG_SYSTEMS_NEAR; i++) {
        struct pg_system *slot = &s->slots[(place + i) % PG_SYSTEMS];

        if (slot->until_ms < oldest->until_ms)
            oldest = slot;
    }
    return oldest;
}

void pg_system_find(struct pg_systems *s, struct pg_system *key, uint64_t now_ms)
{
    const struct pg_system *slot = system_slot(s, key->conn);

    key->system[0] = key->backend[0] = '\0';
    key->timeline = 0;
    if (slot == NULL || slot->pid != key->pid || slot->fd != key->fd || slot->inode != key->inode ||
        now_ms >= slot->until_ms)
        return;
    memcpy(key->system, slot->system, sizeof key->system);
    memcpy(key->backend, slot->backend, sizeof key->backend);
    key->timeline = slot->timeline;
}

void pg_system_forget(struct pg_systems *s, const struct pg_system *of)
{
    struct pg_system *slot = system_slot(s, of->conn);

    if (slot != NULL)
        *slot = (struct pg_system){.conn = NULL};
}

void pg_system_backend(struct pg_system *key, const char *text, uint32_t timeline)
{
    struct pg_backend b;

    key->backend[0] = '\0';
    key->timeline = 0;
    if (!pg_backend_parse(text, &b) || b.pid != key->pid)
        return;
    pg_backend_format(&b, key->backend);
    key->timeline = timeline;
}

void pg_system_note(struct pg_systems *s, const struct pg_system *of, uint64_t now_ms)
{
    struct pg_system *slot = system_slot(s, of->conn);

    if (slot == NULL)
        slot = system_room(s, of->conn);
    *slot = *of;
    slot->until_ms = now_ms + PG_SYSTEM_MS;
}
