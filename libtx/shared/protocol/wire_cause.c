/* wire_cause: fills in a failure's cause from a database's error code. */
#include "libtx/shared/protocol/wire_cause.h"

#include <stdlib.h>
#include <string.h>

#define DIGITS "0123456789"

void wire_cause_read_code(struct wire_cause *cause, const char *text)
{
    size_t n = strspn(text, SQLSTATE_CHARACTERS);

    if (n == 4 && text[n] == ':' && strspn(text, DIGITS) == n)
        cause->number = (uint32_t)strtoul(text, NULL, 10);
    else if (n == 5 && text[n] == ':' && strcspn(text, DIGITS) < n)
        memcpy(cause->sqlstate, text, n);
}
