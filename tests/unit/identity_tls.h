/* identity_tls: credentials for the channels of a unit test. */
#ifndef ASSENT_TESTS_IDENTITY_TLS_H
#define ASSENT_TESTS_IDENTITY_TLS_H

#include "libtx/shared/net/keys.h"
#include "tests/lib/test.h"

/* Returns the credentials that are made from this identity. They stay until the program ends. */
static inline struct tls_config *identity_tls(const struct identity *self)
{
    static struct tls_config *volatile made[1024]; /* volatile, so that leak checkers find the pointers */
    static size_t n;
    struct tls_config *config;

    assert_true(n < sizeof made / sizeof *made);
    assert_int_equal(tls_config_open(&config, &(struct tls_settings){0}, self, NULL), TX_OK);
    made[n++] = config;
    return config;
}

#endif
