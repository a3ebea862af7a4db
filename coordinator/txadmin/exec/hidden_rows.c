/* hidden_rows: lets PL/pgSQL execute a statement, which drops its rows. */
#include "coordinator/txadmin/exec/hidden_rows.h"

#include <ctype.h>
#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>

void hidden_rows_encode(const struct migration_statement *s, struct buf *out)
{
    char text[96];
    uint64_t random;

    randombytes_buf(&random, sizeof random); /* so that no script can contain the quotes */
    snprintf(text, sizeof text, "DO $a%" PRIx64 "$BEGIN EXECUTE $b%" PRIx64 "$", random, random);
    buf_put_bytes(out, text, strlen(text));
    buf_put_bytes(out, s->piece.text, s->piece.length);
    /* Append a SELECT, because EXECUTE refuses a text that ends with SELECT INTO. */
    snprintf(text, sizeof text, "\n;SELECT$b%" PRIx64 "$; END$a%" PRIx64 "$", random, random);
    buf_put_bytes(out, text, strlen(text) + 1);
}

const char *hidden_rows_guess_tag(const struct migration_statement *s, char out[HIDDEN_ROWS_TAG_SIZE])
{
    const struct token *word = s->piece.head;
    size_t at = 0;

    if (word->kind != TOKEN_WORD)
        return "SELECT";
    for (; at < word->length && at + 1 < HIDDEN_ROWS_TAG_SIZE; at++)
        out[at] = (char)toupper((unsigned char)word->text[at]);
    out[at] = '\0';
    return out;
}
