/* conf_value: converts the text of one setting and stores it in the program's variable. */
#ifndef ASSENT_CONF_VALUE_H
#define ASSENT_CONF_VALUE_H

#include "libtx/shared/conf/conf.h"

/* Sets the variable to the value that means "not set": NULL, 0 or false. Frees nothing. */
void conf_value_clear(const struct conf_key *k);

/* Converts `text` and stores it in the variable; frees the variable's old string. `rest` is for CONF_EACH keys,
 * else NULL. TX_EINVAL: the message says what is right, but does not name the key; TX_ENOMEM; or what `each`
 * returns. */
int conf_value_set(const struct conf_key *k, const char *rest, const char *text, struct tx_error *e);

enum { CONF_RANGE_SIZE = 72 };

/* Writes the values that the key accepts, such as "5ms to 5s". Returns false for a text, which has no range. */
bool conf_value_range(const struct conf_key *k, char out[CONF_RANGE_SIZE]);

#endif
