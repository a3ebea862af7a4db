/* old_agent: sends a single statement as it is, and lets PL/pgSQL execute the others. That drops their rows,
 * and refuses transaction commands. */
#include "coordinator/txadmin/exec/old_agent.h"

#include <ctype.h>
#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>

/* The agent would mistake PREPARE transaction_log for PREPARE TRANSACTION. */
static bool needs_block(const struct migration_statement *batch, size_t n)
{
    return n > 1 || batch->may_return_rows || token_is(batch->piece.head, "PREPARE");
}

static void put(struct buf *out, const char *text)
{
    buf_put_bytes(out, text, strlen(text));
}

void old_agent_encode(const struct migration_statement *batch, size_t n, struct buf *out)
{
    char outer[32], inner[32];
    uint64_t random;

    if (!needs_block(batch, n)) {
        migration_put_statement(batch, out);
        return;
    }
    randombytes_buf(&random, sizeof random); /* so that no script can contain the quotes */
    snprintf(outer, sizeof outer, "$a%" PRIx64 "$", random);
    snprintf(inner, sizeof inner, "$b%" PRIx64 "$", random);
    put(out, "DO ");
    put(out, outer);
    put(out, "BEGIN");
    for (const struct migration_statement *s = batch; s < batch + n; s++) {
        put(out, " EXECUTE ");
        put(out, inner);
        buf_put_bytes(out, s->piece.text, s->piece.length);
        put(out, "\n;SELECT"); /* EXECUTE refuses a text that ends with SELECT INTO */
        put(out, inner);
        put(out, ";");
    }
    put(out, " END");
    put(out, outer);
    buf_put_u8(out, 0);
}

const char *old_agent_tag(const struct migration_statement *batch, size_t n, size_t i, const txn_rows *rows,
                          char out[OLD_AGENT_TAG_SIZE])
{
    const struct token *word = batch[i].piece.head;
    size_t at = 0;

    if (word->kind != TOKEN_WORD)
        return "SELECT";
    for (; at < word->length && at < OLD_AGENT_TAG_SIZE / 2; at++)
        out[at] = (char)toupper((unsigned char)word->text[at]);
    out[at] = '\0';
    if (!needs_block(batch, n) && TOKEN_IS_ANY(word, "INSERT", "UPDATE", "DELETE", "MERGE"))
        snprintf(out + at, OLD_AGENT_TAG_SIZE - at, " %lld", txn_rows_affected(rows));
    return out;
}
