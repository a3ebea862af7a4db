/* definitions: see definitions.h. */
#include "coordinator/leader/definitions.h"

#include <string.h>

/* A definition is identified by its hash. This value stands for "no definition". */
enum { DEFINITION_NONE = 1 };

/* FNV-1a (Fowler, Noll, Vo), 64 bits. */
static uint64_t hash_text(uint64_t h, const char *s)
{
    do {
        h = (h ^ (uint8_t)*s) * 0x100000001b3ULL;
    } while (*s++ != '\0');
    return h;
}

static uint64_t definition_hash(const struct ledger_resource *r)
{
    uint64_t h = hash_text(hash_text(0xcbf29ce484222325ULL, r->kind), r->settings);

    return h > DEFINITION_NONE ? h : h + 2;
}

/* Returns the definition that the agent must have. An agent's own settings take precedence, unless it opened
 * the resource as another kind than the registry's. */
static struct wire_definition definition_for(const struct leader *ld, const struct binding *binding)
{
    const struct ledger_resource *r = ledger_get_resource(ld->ledger, binding->served->name);
    const struct wire_definition none = {.name = binding->served->name, .hash = DEFINITION_NONE};

    if (r == NULL || !r->declared || (!binding->by_registry && strcmp(r->kind, binding->kind) == 0))
        return none;
    return (struct wire_definition){
        .name = r->name, .hash = definition_hash(r), .kind = r->kind, .settings = r->settings};
}

void definitions_update(struct leader *ld, struct binding *binding)
{
    const struct ledger_resource *r = ledger_get_resource(ld->ledger, binding->served->name);
    uint64_t current =
        binding->definition == 0 && !binding->by_registry ? DEFINITION_NONE : binding->definition;

    binding->kind_matches = binding->kind[0] != '\0' && (r == NULL || strcmp(r->kind, binding->kind) == 0);
    binding->define = current != definition_for(ld, binding).hash;
    ld->work_dirty = ld->work_dirty || binding->define;
}

bool definitions_due(const struct known_agent *a)
{
    const struct binding *binding;

    DL_FOREACH(a->bindings, binding)
    {
        if (binding->define)
            return true;
    }
    return false;
}

size_t definitions_take(struct leader *ld, struct known_agent *a)
{
    struct binding *binding;
    size_t n = 0;

    DL_FOREACH(a->bindings, binding)
    {
        if (!binding->define || n == RESOURCE_LIMIT)
            continue;
        ld->out.definitions[n++] = definition_for(ld, binding);
        binding->define = false;
    }
    return n;
}
