/* utf8: decodes UTF-8, repairs invalid text, and cuts text between characters. */
#include "libtx/shared/util/utf8.h"

#include <stdbool.h>
#include <stdio.h>

/* Returns the length of a character that begins with this byte, or 0 for an invalid first byte. */
static size_t announced_length(unsigned char first)
{
    if (first < 0x80)
        return 1;
    return first < 0xc2 ? 0 : first < 0xe0 ? 2 : first < 0xf0 ? 3 : first < 0xf5 ? 4 : 0;
}

static bool is_continuation(char c)
{
    return ((unsigned char)c & 0xc0) == 0x80;
}

/* Returns the character's length, and its code point in *code. Returns 0 if it is invalid, and never reads past
 * a NUL. */
static size_t utf8_decode(const char *p, unsigned *code)
{
    size_t n = announced_length((unsigned char)*p);

    *code = n > 1 ? (unsigned char)*p & (0x7fU >> n) : (unsigned char)*p;
    for (size_t i = 1; i < n; i++) {
        if (!is_continuation(p[i]))
            return 0;
        *code = *code << 6 | ((unsigned char)p[i] & 0x3f);
    }
    if ((n == 3 && *code < 0x800) || (n == 4 && *code < 0x10000) || *code > 0x10ffff)
        return 0;
    return *code >= 0xd800 && *code < 0xe000 ? 0 : n;
}

size_t utf8_length(const char *p)
{
    unsigned code;

    return utf8_decode(p, &code);
}

static bool is_invisible(unsigned code)
{
    return code < 0x20 || (code >= 0x7f && code < 0xa0) || (code >= 0x200b && code < 0x2010) ||
           (code >= 0x2028 && code < 0x2030) || (code >= 0x2060 && code < 0x2070) || code == 0xfeff;
}

size_t utf8_visible_length(const char *p)
{
    unsigned code;
    size_t n = utf8_decode(p, &code);

    return n > 0 && is_invisible(code) ? 0 : n;
}

size_t utf8_whole(const char *text, size_t n)
{
    for (size_t back = 1; back <= 3 && back <= n; back++) {
        if (!is_continuation(text[n - back]))
            return announced_length((unsigned char)text[n - back]) > back ? n - back : n;
    }
    return n;
}

void utf8_repair(char *text)
{
    for (size_t n; *text != '\0'; text += n > 0 ? n : 1) {
        n = utf8_length(text);
        if (n == 0)
            *text = '?';
    }
}

void utf8_make_line(char *text)
{
    for (size_t n; *text != '\0'; text += n) {
        n = utf8_length(text);
        if (n > 0 && utf8_visible_length(text) == 0) {
            for (size_t i = 0; i < n; i++)
                text[i] = ' ';
        } else if (n == 0) {
            *text = '?';
            n = 1;
        }
    }
}

void utf8_vformat(char *out, size_t size, const char *format, va_list args)
{
    int n = vsnprintf(out, size, format, args);

    /* Also check the end of a text that exactly fits: another buffer of the same size may have cut it inside a
     * character. */
    if (n < 0)
        *out = '\0';
    else if ((size_t)n >= size - 1)
        out[utf8_whole(out, size - 1)] = '\0';
    utf8_repair(out);
}

void utf8_format(char *out, size_t size, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    utf8_vformat(out, size, format, args);
    va_end(args);
}
