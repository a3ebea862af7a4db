/* nonce_line: writes and parses the line "nonce: <16 hex digits>". */
#include "coordinator/ledger/nonce_line.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/util/utf8.h"

#define NONCE_PREFIX "nonce: "

enum { NONCE_AT = sizeof NONCE_PREFIX - 1, NONCE_DIGITS = 16, NONCE_END = NONCE_AT + NONCE_DIGITS };

static bool has_line(const char *text)
{
    return text != NULL && strncmp(text, NONCE_PREFIX, NONCE_AT) == 0 &&
           strspn(text + NONCE_AT, "0123456789abcdef") == NONCE_DIGITS && text[NONCE_END] == '\n';
}

const char *nonce_line_put(const struct session *s, const struct txid *id, const char *text,
                           char out[TEXT_LIMIT + 1])
{
    if (s != NULL && s->nonce == id->nonce)
        return text;
    utf8_format(out, TEXT_LIMIT + 1, NONCE_PREFIX "%016" PRIx64 "\n%s", id->nonce, text != NULL ? text : "");
    return out;
}

uint64_t nonce_line_find(const struct decision *d)
{
    const char *text = d->reason;

    for (size_t i = 0; i < d->n_branches && !has_line(text); i++)
        text = d->branches[i].heuristic_text;
    return has_line(text) ? strtoull(text + NONCE_AT, NULL, 16) : 0;
}

const char *nonce_line_skip(const char *text)
{
    if (!has_line(text))
        return text;
    return text[NONCE_END + 1] != '\0' ? text + NONCE_END + 1 : NULL;
}
