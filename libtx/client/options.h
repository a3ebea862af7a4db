/* options: takes a program's struct tx_client_options, of whichever size, and fills in what it leaves open.
 * options.toml declares the options. */
#ifndef ASSENT_LIBTX_CLIENT_OPTIONS_H
#define ASSENT_LIBTX_CLIENT_OPTIONS_H

#include <stddef.h>

#include "libtx/libtx.h"

#define OPTIONS_SIZE_UP_TO(option) \
    (offsetof(struct tx_client_options, option) + sizeof((struct tx_client_options *)NULL)->option)

/* The smallest copy of the struct that a binding may pass. */
enum { OPTIONS_FIRST_SIZE = OPTIONS_SIZE_UP_TO(parallel_commit) };

enum option_type {
    OPTION_UNFILLED,     /* the code that uses the option applies its default */
    OPTION_TEXT,         /* const char *; "" means the default too */
    OPTION_MILLISECONDS, /* unsigned */
    OPTION_SWITCH,       /* int: 1 is on, and -1 is off */
};

struct client_option {
    const char *name;
    size_t offset, size; /* of its field in the struct */
    enum option_type type;
    const char *environment;   /* the variable's name, or NULL */
    const char *fallback;      /* the default, written as in the variable, or NULL */
    unsigned minimum, maximum; /* the range of milliseconds; 0: no limit */
};

/* Copies the `size` bytes at `given`, which may be NULL, and calls options_fill() for each option. The texts
 * are borrowed. TX_EINVAL: `size` is too small, an option that this library lacks is set, or a value is
 * invalid. */
int options_read(struct tx_client_options *out, const void *given, size_t size, struct tx_error *e);

/* Sets the option's field, if it is zero, from the environment or else the default. TX_EINVAL: the field or the
 * variable has an invalid value. */
int options_fill(const struct client_option *option, void *field, struct tx_error *e);

/* Returns `given`, or else the default of the option `coordinators`; never NULL. The text is borrowed. */
const char *options_coordinators(const char *given);

#endif
