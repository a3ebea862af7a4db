/* err: formats error messages, and names the error codes. */
#include "libtx/shared/util/err.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "libtx/shared/util/utf8.h"

/* Analyzers replace these functions by macros (tests/tools/lint/model/err.h). */
#undef err_set
#undef err_wrap

const char *tx_strerror(int code)
{
    switch (code) {
#define TX_ERROR_CASE(name, number, text) \
    case number:                          \
        return text;
        TX_ERROR_LIST(TX_ERROR_CASE)
#undef TX_ERROR_CASE
    default:
        return "unknown error";
    }
}

/* Stores the text. If it is too long, drops the word that would be cut, because half of an address or a number
 * looks like another one. */
static void err_store(struct tx_error *e, const char *text)
{
    enum { WORD_LIMIT = 64 };
    static const char mark[] = " ...";
    const size_t last = sizeof e->msg - sizeof mark;

    utf8_format(e->msg, sizeof e->msg, "%s", text);
    if (strlen(text) < sizeof e->msg)
        return;
    for (size_t at = last; at > last - WORD_LIMIT; at--) {
        if (text[at] == ' ') {
            memcpy(e->msg + at, mark, sizeof mark);
            return;
        }
    }
}

int err_set(struct tx_error *e, int code, const char *format, ...)
{
    char text[sizeof e->msg + 1] = "";
    va_list args;

    if (e == NULL)
        return code;
    e->code = code;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    err_store(e, text);
    return code;
}

int err_wrap(struct tx_error *e, int code, const char *format, ...)
{
    char outer[sizeof e->msg];
    va_list args;

    if (e == NULL)
        return code;
    va_start(args, format);
    utf8_vformat(outer, sizeof outer, format, args);
    va_end(args);
    return err_set(e, code, "%s: %s", outer, e->msg);
}
