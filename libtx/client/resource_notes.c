/* resource_notes: a hash table that grows with the resources in use. */
#include "libtx/client/resource_notes.h"

#include <stdlib.h>
#include <string.h>

/* Makes uthash set hh.tbl to NULL instead of calling exit() if memory runs out. */
#define HASH_NONFATAL_OOM 1
#include <uthash.h>

struct noted_resource {
    UT_hash_handle hh;
    struct resource_note note;
    char name[];
};

struct resource_note *resource_notes_find(const struct resource_notes *notes, const char *resource)
{
    struct noted_resource *r;

    HASH_FIND(hh, notes->all, resource, (unsigned)strlen(resource), r);
    return r != NULL ? &r->note : NULL;
}

static void evict_oldest(struct resource_notes *notes)
{
    struct noted_resource *r = notes->all;

    notes->n_refusals -= r->note.has_refused;
    HASH_DEL(notes->all, r);
    free(r);
}

struct resource_note *resource_notes_provide(struct resource_notes *notes, const char *resource)
{
    struct resource_note *note = resource_notes_find(notes, resource);
    struct noted_resource *r;

    if (note != NULL)
        return note;
    r = calloc(1, sizeof *r + strlen(resource) + 1);
    if (r == NULL)
        return NULL;
    strcpy(r->name, resource);
    if (notes->all != NULL && HASH_COUNT(notes->all) == RESOURCE_NOTE_LIMIT)
        evict_oldest(notes);
    HASH_ADD(hh, notes->all, name[0], (unsigned)strlen(r->name), r);
    if (r->hh.tbl != NULL)
        return &r->note;
    free(r);
    return NULL;
}

void resource_notes_release(struct resource_notes *notes)
{
    while (notes->all != NULL)
        evict_oldest(notes);
}
