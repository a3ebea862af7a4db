/* protocol: names the protocol's enumerations, and checks names. */
#include "libtx/shared/protocol/protocol.h"

#include <string.h>

#include "libtx/shared/util/utf8.h"

#define PLAIN_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.-"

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
    size_t n = strspn(name, PLAIN_CHARACTERS);

    return n >= 1 && n <= NAME_LIMIT && name[n] == '\0';
}

void wire_name_make_plain(char out[NAME_LIMIT + 1], const char *text)
{
    size_t n = strnlen(text, NAME_LIMIT);

    for (size_t i = 0; i < n; i++)
        out[i] = (char)(strchr(PLAIN_CHARACTERS, text[i]) != NULL ? text[i] : '_');
    out[n] = '\0';
}

bool wire_application_name_valid(const char *name)
{
    size_t n = 0;

    while (utf8_visible_length(name + n) > 0)
        n += utf8_visible_length(name + n);
    return n >= 1 && n <= NAME_LIMIT && name[n] == '\0';
}
