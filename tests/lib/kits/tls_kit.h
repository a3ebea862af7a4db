/* tls_kit: a server's and an initiator's channel in this process, with settings for TLS, and the server's log.
 */
#ifndef ASSENT_TESTS_TLS_KIT_H
#define ASSENT_TESTS_TLS_KIT_H

#include "tests/lib/kits/kit.h"

enum { TLS_KIT_LIMIT = 4 << 20 /* bytes in a message */, TLS_KIT_PATIENCE_MS = 20000 };

/* `ca` and `cert` are names for world_tls_file(), or NULL. */
struct tls_kit_settings {
    const char *mode, *ca, *cert;
};

struct tls_kit_end {
    struct security security;
    struct channel_security trust;
    struct channel channel;
    bool distrusts; /* it accepts no key */
};

struct tls_kit {
    struct world *world;
    struct tls_kit_end server, client;
    unsigned port;
    char address[WORLD_PATH_SIZE];
    unsigned n_requests; /* that the server has received */
    char log[16384];     /* of this thread */
};

extern struct tls_kit tls_kit;

/* The world has the authorities "right" and "wrong". The first has signed "server" for localhost, "elsewhere",
 * "client" and "expired", and the second "foreign". */
int tls_kit_open(void **state);
int tls_kit_close(void **state);
int tls_kit_set_up(void **state);
int tls_kit_tear_down(void **state);

#define TLS_KIT()                                                                 \
    SUITE(.open = tls_kit_open, .close = tls_kit_close, .set_up = tls_kit_set_up, \
          .tear_down = tls_kit_tear_down)

/* Runs a shell's script in the directory that has the certificates, and fails the test if the script fails. It
 * may call `issue NAME ISSUER [EXTENSIONS]`, which writes tls-NAME.crt, and tls-NAME.key unless that exists.
 * The variables CN and MD set the subject and the digest, and FROM and UNTIL the dates, in days from now.
 * $AUTHORITY and $SERVER are the extensions of an authority and of localhost. */
void tls_kit_run(const char *script);
/* Returns the result of security_open() for the identity `who`. */
int tls_kit_load(struct tls_kit_end *end, const char *who, struct tls_kit_settings s, struct tx_error *e);
/* These two need a loaded end. */
void tls_kit_listen(void);
void tls_kit_dial(void);
/* Loads both ends, listens and dials. */
void tls_kit_connect(struct tls_kit_settings server, struct tls_kit_settings client);
/* Lets both ends work for a moment. The server answers each request with its content. */
void tls_kit_turn(void);
/* Sends a request of this size, and waits for the same bytes as the answer. */
void tls_kit_echo(size_t len);
void tls_kit_await_log(const char *text);
/* Waits until the initiator counts as refused, for this reason. */
void tls_kit_await_refusal(const char *text);

#endif
