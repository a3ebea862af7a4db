/* call_context: signs, formats and parses a call's context. */
#include "libtx/shared/protocol/call_context.h"

#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>

#include "libtx/shared/util/invariant.h"

#define PREFIX "assent-call1:"

enum {
    BASE64 = sodium_base64_VARIANT_URLSAFE_NO_PADDING,
    SIGNATURE_TEXT_SIZE = sodium_base64_ENCODED_LEN(SIGNATURE_SIZE, BASE64),
};

_Static_assert(SIGNATURE_SIZE == crypto_sign_BYTES, "a signature is Ed25519's");
_Static_assert(SIGNATURE_TEXT_SIZE == 87 && TXID_TEXT_SIZE == 80 && NAME_LIMIT == 63, "the pattern's widths");
_Static_assert(sizeof PREFIX + TXID_TEXT_SIZE + 4 * 21 + NAME_LIMIT + SIGNATURE_TEXT_SIZE <= CALL_CONTEXT_SIZE,
               "the longest context fits");

/* Writes the part that is signed, and returns its length. The same key signs handshakes, whose texts begin
 * differently. */
static size_t format_signed_part(const struct call_context *c, char out[CALL_CONTEXT_SIZE])
{
    char id[TXID_TEXT_SIZE];
    int n;

    txid_format(&c->id, id);
    n = snprintf(out, CALL_CONTEXT_SIZE, PREFIX "%s:%" PRIu64 ":%" PRIu64 ":%" PRIu64 ":%" PRIu64 ":%s:", id,
                 c->signer, c->call, c->term, c->expires_ms, c->service);
    return INVARIANT(n > 0 && n + SIGNATURE_TEXT_SIZE <= CALL_CONTEXT_SIZE) ? (size_t)n : 0;
}

void call_context_sign(struct call_context *c, const uint8_t *secret_key)
{
    char text[CALL_CONTEXT_SIZE];
    size_t n = format_signed_part(c, text);

    crypto_sign_detached(c->signature, NULL, (const uint8_t *)text, n, secret_key);
}

bool call_context_verify(const struct call_context *c, const uint8_t key[KEY_SIZE])
{
    char text[CALL_CONTEXT_SIZE];
    size_t n = format_signed_part(c, text);

    return crypto_sign_verify_detached(c->signature, (const uint8_t *)text, n, key) == 0;
}

void call_context_format(const struct call_context *c, char out[CALL_CONTEXT_SIZE])
{
    size_t n = format_signed_part(c, out);

    sodium_bin2base64(out + n, CALL_CONTEXT_SIZE - n, c->signature, SIGNATURE_SIZE, BASE64);
}

/* Formats the result again and compares it, so that each context has only one valid text. */
bool call_context_parse(const char *text, struct call_context *out)
{
    char id[TXID_TEXT_SIZE], signature[SIGNATURE_TEXT_SIZE], again[CALL_CONTEXT_SIZE];

    memset(out, 0, sizeof *out);
    if (strnlen(text, CALL_CONTEXT_SIZE) == CALL_CONTEXT_SIZE ||
        sscanf(text, PREFIX "%79[^:]:%" SCNu64 ":%" SCNu64 ":%" SCNu64 ":%" SCNu64 ":%63[^:]:%86s", id,
               &out->signer, &out->call, &out->term, &out->expires_ms, out->service, signature) != 7)
        return false;
    if (!txid_parse(id, &out->id) || out->id.sequence == TXID_TRIAL || out->signer == 0 ||
        !wire_name_valid(out->service) ||
        sodium_base642bin(out->signature, SIGNATURE_SIZE, signature, strlen(signature), NULL, NULL, NULL,
                          BASE64) != 0)
        return false;
    call_context_format(out, again);
    return strcmp(again, text) == 0;
}
