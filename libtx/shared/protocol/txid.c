/* txid: formats and parses the names of transactions and branches. */
#include "libtx/shared/protocol/txid.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/protocol/wire.h"
#include "libtx/shared/util/invariant.h"

/* Every process formats several names for each transaction, and snprintf() takes ten times as long. The
 * put_…() functions return the end of their text, and do not terminate it. */
static char *put_hex(char *out, uint64_t n)
{
    for (int shift = 60; shift >= 0; shift -= 4)
        *out++ = "0123456789abcdef"[n >> shift & 15];
    return out;
}

/* Writes a dash and the number. */
static char *put_decimal(char *out, uint64_t n)
{
    char digits[20];
    size_t len = 0;

    do
        digits[len++] = (char)('0' + n % 10);
    while ((n /= 10) != 0);
    *out++ = '-';
    while (len > 0)
        *out++ = digits[--len];
    return out;
}

static char *put_txid(char *out, const struct txid *id)
{
    out = put_decimal(put_decimal(put_hex(out, id->group), id->session), id->sequence);
    *out++ = '-';
    return put_hex(out, id->nonce);
}

void txid_format(const struct txid *id, char out[TXID_TEXT_SIZE])
{
    *put_txid(out, id) = '\0';
}

void gid_format_prefix(uint64_t group, char out[GID_GROUP_PREFIX_LEN + 1])
{
    snprintf(out, GID_GROUP_PREFIX_LEN + 1, GID_PREFIX "%016" PRIx64 "-", group);
}

void gid_format(const struct txid *id, unsigned branch, char out[GID_SIZE])
{
    *put_decimal(put_txid(stpcpy(out, GID_PREFIX), id), branch) = '\0';
}

/* Reads the fields without strict checks. The callers format the result again and compare it, so each name has
 * only one valid spelling. */
static bool txid_scan(const char *text, struct txid *id)
{
    char *end;

    memset(id, 0, sizeof *id);
    id->group = strtoull(text, &end, 16);
    if (*end != '-')
        return false;
    id->session = strtoull(end + 1, &end, 10);
    if (*end != '-')
        return false;
    id->sequence = strtoull(end + 1, &end, 10);
    if (*end != '-')
        return false;
    id->nonce = strtoull(end + 1, &end, 16);
    return id->group != 0 && id->session != 0 && id->sequence != 0;
}

bool txid_parse(const char *text, struct txid *id)
{
    char again[TXID_TEXT_SIZE];

    if (!txid_scan(text, id))
        return false;
    txid_format(id, again);
    return strcmp(again, text) == 0;
}

bool txid_has_part(const char *text, const char *part)
{
    size_t n = strlen(part), len = strlen(text);

    return n <= len && (strncmp(text, part, n) == 0 || strcmp(text + len - n, part) == 0);
}

bool gid_parse(const char *gid, struct txid *id, unsigned *branch)
{
    char again[GID_SIZE];
    const char *last = strrchr(gid, '-');
    unsigned long number;

    if (strncmp(gid, GID_PREFIX, sizeof GID_PREFIX - 1) != 0 || last < gid + sizeof GID_PREFIX)
        return false;
    number = strtoul(last + 1, NULL, 10);
    if (number == 0 || number > UINT16_MAX || !txid_scan(gid + sizeof GID_PREFIX - 1, id))
        return false;
    *branch = (unsigned)number;
    gid_format(id, *branch, again);
    return strcmp(again, gid) == 0;
}

bool txid_equal(const struct txid *a, const struct txid *b)
{
    return a->group == b->group && a->session == b->session && a->sequence == b->sequence &&
           a->nonce == b->nonce;
}

/* A service's context */

void context_format(const struct context *c, char out[TXN_CONTEXT_SIZE])
{
    char id[TXID_TEXT_SIZE];
    int n;

    txid_format(&c->id, id);
    n = snprintf(out, TXN_CONTEXT_SIZE, "assent1:%s:%u:%" PRIu32 ":%" PRIu32 ":%s", id, (unsigned)c->branch,
                 c->number, c->timeout_ms, c->resource);
    (void)INVARIANT(n > 0 && n < TXN_CONTEXT_SIZE);
    (void)n;
}

/* Formats the result again and compares it, so that each context has only one valid text. */
bool context_parse(const char *text, struct context *out)
{
    char id[TXID_TEXT_SIZE], again[TXN_CONTEXT_SIZE];

    memset(out, 0, sizeof *out);
    if (sscanf(text, "assent1:%79[^:]:%" SCNu16 ":%" SCNu32 ":%" SCNu32 ":%63s", id, &out->branch, &out->number,
               &out->timeout_ms, out->resource) != 5)
        return false;
    if (!txid_parse(id, &out->id) || out->branch == 0 || out->number == 0 || !wire_name_valid(out->resource))
        return false;
    context_format(out, again);
    return strcmp(again, text) == 0;
}
