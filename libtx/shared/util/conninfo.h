/* conninfo: reads a resource's settings, which are keyword=value pairs in the style of libpq. Pure. */
#ifndef ASSENT_UTIL_CONNINFO_H
#define ASSENT_UTIL_CONNINFO_H

#include <stdbool.h>
#include <stddef.h>

#define PAIR_BLANKS " \t\r\n"
#define PAIR_LETTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-" /* of a keyword */

enum { PAIR_KEYWORD_SIZE = 32, PAIR_VALUE_SIZE = 1024 };

/* Reads the next pair and advances *text past it. Returns false at the end of the text, or if the pair is
 * malformed or too long. */
bool pair_read(const char **text, char keyword[PAIR_KEYWORD_SIZE], char value[PAIR_VALUE_SIZE]);
bool pair_read_sized(const char **text, char keyword[PAIR_KEYWORD_SIZE], char *value, size_t size);

/* Keeps passwords out of places where others can see them: flags, the group's registry of resources,
 * and files that other users may read.
 */

/* Returns whether the settings contain a password: password=… in the style of libpq and similar libraries, or
 * scheme://user:…@host, or user:…@tcp(host). */
bool secret_within(const char *settings);
/* The same, but also for forms that no library reads, such as pass=…, password:… or user:…@host. */
bool secret_suspected(const char *text);
/* Returns how many bytes of a misplaced word a message may quote. The word may be a resource's settings. */
int secret_free_length(const char *word);

#endif
