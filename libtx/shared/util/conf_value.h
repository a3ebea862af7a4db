/* conf_value: converts the text of one setting and stores it in the program's variable. */
#ifndef ASSENT_CONF_VALUE_H
#define ASSENT_CONF_VALUE_H

#include "libtx/shared/util/conf.h"

/* Sets the variable to the value that means "not set": NULL, 0 or false. Frees nothing. */
void conf_value_clear(const struct conf_key *k);

/* Converts `text` and stores it in the key's variable, freeing an old string. `rest` is the part after the dot
 * of a CONF_EACH key, otherwise NULL. Returns TX_EINVAL with a message that describes valid values but does not
 * name the key, TX_ENOMEM, or the result of `each`. */
int conf_value_set(const struct conf_key *k, const char *rest, const char *text, struct tx_error *e);

enum { CONF_RANGE_SIZE = 72 };

/* Writes the values that the key accepts, such as "5ms to 5s". Returns false for a string setting, which has no
 * range. */
bool conf_value_range(const struct conf_key *k, char out[CONF_RANGE_SIZE]);

#endif
