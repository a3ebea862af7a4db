/* options: the table of a client's options, the check of a struct's size, and the parsers of the values. */
#include "libtx/client/options.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/util/err.h"

#define FIELD(field)                                                     \
    .name = #field, .offset = offsetof(struct tx_client_options, field), \
    .size = sizeof((struct tx_client_options){0}.field)

/* In the order of the struct. */
/* clang-format off */
static const struct client_option options[] = {
    /* make generate: table, from options.toml */
    {FIELD(coordinators), .type = OPTION_TEXT, .environment = "ASSENT_COORDINATORS",
     .fallback = "tcp://127.0.0.1:7401"},
    {FIELD(application_name)},
    {FIELD(connect_timeout_ms), .type = OPTION_MILLISECONDS, .fallback = "5000"},
    {FIELD(session_timeout_ms), .type = OPTION_MILLISECONDS, .fallback = "30000"},
    {FIELD(transaction_timeout_ms), .type = OPTION_MILLISECONDS, .fallback = "60000"},
    {FIELD(commit_timeout_ms), .type = OPTION_MILLISECONDS, .fallback = "30000"},
    {FIELD(identity)},
    {FIELD(keys)},
    {FIELD(insecure)},
    {FIELD(parallel_commit), .type = OPTION_SWITCH, .environment = "ASSENT_PARALLEL_COMMIT",
     .fallback = "off"},
    {FIELD(reconnect), .type = OPTION_TEXT, .environment = "ASSENT_RECONNECT", .fallback = "never"},
    {FIELD(outage), .type = OPTION_TEXT, .environment = "ASSENT_OUTAGE", .fallback = "wait"},
    {FIELD(read_only_selects), .type = OPTION_SWITCH, .environment = "ASSENT_READ_ONLY_SELECTS",
     .fallback = "off"},
    {FIELD(tls)},
    {FIELD(tls_ca)},
    {FIELD(tls_cert)},
    {FIELD(tls_key)},
    /* end */
};
/* clang-format on */

enum { N_OPTIONS = sizeof options / sizeof *options };

/* Returns the variable's value, or else the default, which may be NULL. */
static const char *options_default(const struct client_option *o)
{
    const char *value = o->environment != NULL ? secure_getenv(o->environment) : NULL;

    return value != NULL && *value != '\0' ? value : o->fallback;
}

static const char *options_text(const struct client_option *o, const char *given)
{
    return given != NULL && *given != '\0' ? given : options_default(o);
}

static int options_fill_milliseconds(const struct client_option *o, unsigned *field, struct tx_error *e)
{
    const unsigned minimum = o->minimum != 0 ? o->minimum : 1;
    const unsigned maximum = o->maximum != 0 ? o->maximum : UINT_MAX;
    const char *text = options_default(o);
    unsigned long value;

    if (*field != 0 && (*field < minimum || *field > maximum))
        return err_set(e, TX_EINVAL, "%s: %u; write milliseconds from %u to %u", o->name, *field, minimum,
                       maximum);
    if (*field != 0 || text == NULL)
        return TX_OK;
    errno = 0;
    value = strtoul(text, NULL, 10);
    if (text[strspn(text, "0123456789")] != '\0' || errno != 0 || value < minimum || value > maximum)
        return err_set(e, TX_EINVAL, "%s \"%.40s\"; write milliseconds from %u to %u",
                       text == o->fallback ? o->name : o->environment, text, minimum, maximum);
    *field = (unsigned)value;
    return TX_OK;
}

static int options_fill_switch(const struct client_option *o, int *field, struct tx_error *e)
{
    const char *text = options_default(o);

    if (*field < -1 || *field > 1)
        return err_set(e, TX_EINVAL, "%s: %d; write 1 for on, -1 for off, 0 for the default", o->name, *field);
    if (*field != 0 || text == NULL)
        return TX_OK;
    if (strcmp(text, "on") != 0 && strcmp(text, "off") != 0)
        return err_set(e, TX_EINVAL, "%s \"%.40s\"; write on or off",
                       text == o->fallback ? o->name : o->environment, text);
    *field = strcmp(text, "on") == 0 ? 1 : -1;
    return TX_OK;
}

int options_fill(const struct client_option *option, void *field, struct tx_error *e)
{
    const char **text = field;

    switch (option->type) {
    case OPTION_MILLISECONDS:
        return options_fill_milliseconds(option, field, e);
    case OPTION_SWITCH:
        return options_fill_switch(option, field, e);
    case OPTION_TEXT:
        *text = options_text(option, *text);
        break;
    case OPTION_UNFILLED:
        break;
    }
    return TX_OK;
}

static int options_copy(struct tx_client_options *out, const char *given, size_t size, struct tx_error *e)
{
    /* Not sizeof *out: a later release may put an option in place of a reserved field at the end. */
    const size_t known = options[N_OPTIONS - 1].offset + options[N_OPTIONS - 1].size;

    if (size < OPTIONS_FIRST_SIZE)
        return err_set(e, TX_EINVAL, "size: %zu; pass the size of struct tx_client_options", size);
    for (size_t i = known; i < size; i++) {
        if (given[i] != 0)
            return err_set(e, TX_EINVAL,
                           "the program sets an option that libtx " TX_VERSION " lacks (byte %zu of struct "
                           "tx_client_options). Upgrade libtx, or leave the options after %s unset",
                           i, options[N_OPTIONS - 1].name);
    }
    memcpy(out, given, size < known ? size : known);
    return TX_OK;
}

int options_read(struct tx_client_options *out, const void *given, size_t size, struct tx_error *e)
{
    int rc;

    *out = (struct tx_client_options){0};
    rc = given != NULL ? options_copy(out, given, size, e) : TX_OK;
    for (size_t i = 0; rc == TX_OK && i < N_OPTIONS; i++)
        rc = options_fill(&options[i], (char *)out + options[i].offset, e);
    return rc;
}

const char *options_coordinators(const char *given)
{
    _Static_assert(offsetof(struct tx_client_options, coordinators) == 0, "it is the table's first row");
    return options_text(&options[0], given);
}
