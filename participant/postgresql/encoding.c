/* encoding: converts stored bytes from a database's encoding to UTF-8, with iconv. */
#include "participant/postgresql/encoding.h"

#include <iconv.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include "libtx/shared/util/memory.h"
#include "libtx/shared/util/utf8.h"

enum { DECODE_GROWTH = 3 /* the most bytes of UTF-8 for one stored byte */ };

/* Opens a converter for an encoding with PostgreSQL's name. Returns false if iconv has none. */
static bool decode_open(const char *encoding, iconv_t *converter)
{
    char name[32];

    if (strcmp(encoding, "EUC_JIS_2004") == 0)
        encoding = "EUC-JISX0213";
    if (strncmp(encoding, "WIN", 3) == 0)
        snprintf(name, sizeof name, "CP%s", encoding + 3);
    else
        snprintf(name, sizeof name, "%s", encoding);
    for (char *p = name; (p = strchr(p, '_')) != NULL;)
        *p = '-';
    *converter = iconv_open("UTF-8", name);
    return (intptr_t)*converter != -1;
}

static void decode_convert(iconv_t converter, const char *stored, char *out, size_t room)
{
    char *in = (char *)(uintptr_t)stored;
    size_t left = strlen(stored);

    while (left > 0) {
        bool is_stuck = iconv(converter, &in, &left, &out, &room) == (size_t)-1;

        /* Some converters keep a character until they know that no accent follows. */
        (void)iconv(converter, NULL, NULL, &out, &room);
        if (!is_stuck || room == 0)
            break;
        *out++ = '?';
        room--;
        in++;
        left--;
    }
}

/* SQL_ASCII has no converter. Its bytes are kept if they happen to be UTF-8. */
char *rm_pg_decode(const PGconn *pg, const char *stored)
{
    const char *encoding = PQparameterStatus(pg, "server_encoding");
    size_t len = strlen(stored);
    char *text = memory_require(DECODE_GROWTH * len + 1, 1, "an inquiry");
    iconv_t converter;

    if (encoding != NULL && strcmp(encoding, "UTF8") != 0 && decode_open(encoding, &converter)) {
        decode_convert(converter, stored, text, DECODE_GROWTH * len);
        iconv_close(converter);
    } else {
        memcpy(text, stored, len + 1);
    }
    utf8_repair(text);
    return text;
}
