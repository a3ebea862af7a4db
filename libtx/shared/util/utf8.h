/* utf8: makes sure that human-readable text is valid UTF-8. Pure.
 *
 * A server or an application may send Latin-1, and a buffer may end in the middle of a character. So every text
 * that goes to a reader (struct tx_error, messages, logs, tables) passes through here. Data stays unchanged:
 * statements, values and evidence. */
#ifndef ASSENT_UTF8_H
#define ASSENT_UTF8_H

#include <stdarg.h>
#include <stddef.h>

/* Returns the length of the character at `p`, which is NUL-terminated; 0: no valid character begins there. */
size_t utf8_length(const char *p);
/* Like utf8_length(), but also returns 0 for invisible characters that affect a terminal or editor: control
 * characters, line separators and bidirectional marks. */
size_t utf8_visible_length(const char *p);

/* Returns `n`, reduced if necessary so that the first n bytes do not end in the middle of a character. */
size_t utf8_whole(const char *text, size_t n);

/* Replaces each byte that belongs to no valid character with `?`. The length stays the same. */
void utf8_repair(char *text);
/* Like utf8_repair(), but also replaces each byte of an invisible character with a blank. The result is one
 * line that cannot control a terminal. */
void utf8_make_line(char *text);

/* Like snprintf(), but the result is valid UTF-8, and a text that is too long is cut between two characters.
 * size > 0. */
void utf8_format(char *out, size_t size, const char *format, ...) __attribute__((format(printf, 3, 4)));
void utf8_vformat(char *out, size_t size, const char *format, va_list args)
    __attribute__((format(printf, 3, 0)));

#endif
