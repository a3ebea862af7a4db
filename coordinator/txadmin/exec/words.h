/* words: splits a Redis command at its blanks. Pure. */
#ifndef ASSENT_TXADMIN_EXEC_WORDS_H
#define ASSENT_TXADMIN_EXEC_WORDS_H

#include "libtx/shared/util/err.h"

/* Ends the word at *left in place, and moves *left to the next word or to the end. A word that begins with a
 * quote runs to the next such quote. TX_EINVAL: the text could be read in more than one way. */
int words_take(char **left, const char **word, struct tx_error *e);

#endif
