/* denials: see denials.h. */
#include "participant/agent/denials.h"

#include <stdio.h>

enum { DENIALS_KEY = 8 /* characters of the key that a line shows */ };

void denial_log(struct log_limiter *lines, uint64_t now_ms, const struct denial *what)
{
    char key[KEY_TEXT_SIZE] = "none", count[32] = "";

    if (!log_limiter_allows(lines, now_ms))
        return;
    if (what->key != NULL)
        key_format(what->key, key);
    if (lines->left_out > 0)
        snprintf(count, sizeof count, " left_out=%u", lines->left_out);
    lines->left_out = 0;
    log_line(LOG_AUDIT, "audit", "name=%s key=%.*s act=%s resource=%s outcome=denied%s error=\"%s\"",
             what->name != NULL ? what->name : "unknown", DENIALS_KEY, key, what->act,
             what->resource != NULL ? what->resource : "none", count, what->why);
}
