/* protocol: see protocol.h. */
#include "libtx/shared/protocol/protocol.h"

#include <string.h>

const char *verdict_name(enum verdict v)
{
    static const char *const names[] = {"none", "commit", "abort", "staged"};

    return names[v];
}

const char *origin_name(enum origin o)
{
    static const char *const names[] = {"client", "coordinator", "recovery", "operator", "inspection"};

    return names[o];
}

const char *branch_kind_name(enum branch_kind k)
{
    static const char *const names[] = {"direct", "remote"};

    return names[k];
}

const char *heuristic_name(enum heuristic h)
{
    static const char *const names[] = {"none", "heuristic commit", "heuristic rollback", "heuristic hazard"};

    return names[h];
}

bool wire_name_valid(const char *name)
{
    size_t n = strspn(name, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.-");

    return n >= 1 && n <= NAME_LIMIT && name[n] == '\0';
}
