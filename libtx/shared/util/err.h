/* err: fills in a struct tx_error. Codes and texts come from libtx.h, so the daemons use the same ones as the
 * library. The message is always valid UTF-8, whatever the arguments contain. If it is too long, it is cut
 * between two characters. */
#ifndef ASSENT_ERR_H
#define ASSENT_ERR_H

#include "libtx/libtx.h"

/* Sets code and message, and returns the code, for `return err_set(…)`. `e` may be NULL. */
int err_set(struct tx_error *e, int code, const char *format, ...) __attribute__((format(printf, 3, 4)));

/* Puts the formatted text and ": " in front of the existing message, and sets and returns `code`. */
int err_wrap(struct tx_error *e, int code, const char *format, ...) __attribute__((format(printf, 3, 4)));

#endif
