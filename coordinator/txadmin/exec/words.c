/* words: finds the end of a command's word. It knows no escapes, because --value passes any text. */
#include "coordinator/txadmin/exec/words.h"

#include <stdbool.h>
#include <string.h>

int words_take(char **left, const char **word, struct tx_error *e)
{
    static const char blanks[] = " \t\r\n";
    char *start = *left, *gap;
    bool is_quoted = *start == '"' || *start == '\'';
    char *end = is_quoted ? strchr(start + 1, *start) : start + strcspn(start, blanks);

    if (end == NULL || (is_quoted && strcspn(end + 1, blanks) > 0))
        return err_set(e, TX_EINVAL, "a quoted word must end with its quote; or pass it with --value");
    if (*start == '"' && memchr(start, '\\', (size_t)(end - start)) != NULL)
        return err_set(e, TX_EINVAL, "escapes in double quotes are not supported; pass that word with --value");
    gap = end + is_quoted;
    *left = gap + strspn(gap, blanks);
    if (**left != '\0' && memchr(gap, '\n', (size_t)(*left - gap)) != NULL)
        return err_set(e, TX_EINVAL, "the command has several lines; give each command its own -c");
    *end = '\0';
    *word = start + is_quoted;
    return TX_OK;
}
