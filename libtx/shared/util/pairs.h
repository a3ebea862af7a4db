/* pairs: reads a resource's settings, which are keyword=value pairs in the style of libpq. Pure. */
#ifndef ASSENT_PAIRS_H
#define ASSENT_PAIRS_H

#include <stdbool.h>

enum { PAIR_KEYWORD_SIZE = 32, PAIR_VALUE_SIZE = 1024 };

/* Reads the next pair and advances *text past it. Returns false at the end of the text, or if the pair is
 * malformed or too long. */
bool pair_read(const char **text, char keyword[PAIR_KEYWORD_SIZE], char value[PAIR_VALUE_SIZE]);

#endif
