/* tls: TLS on a non-blocking socket. It uses GnuTLS, because not every hiredis has TLS. */
#ifndef ASSENT_PARTICIPANT_REDIS_TLS_H
#define ASSENT_PARTICIPANT_REDIS_TLS_H

#include <sys/types.h>

#include "participant/redis/settings.h"

#define REDIS_CLOSED_TEXT "the server closed the connection"

struct redis_tls;

/* The parsed authorities, certificate and key, which a resource's sessions share. Parsing the system's
 * authorities would stop the loop for tens of milliseconds at each attempt to connect. */
struct redis_credentials;

/* Loads the credentials if `*c` is NULL or one of their files has changed, so a renewed certificate needs no
 * restart. TX_EINVAL: a file that the settings name is unusable; then `*c` stays as it was. */
int redis_credentials_refresh(struct redis_credentials **c, const struct redis_settings *s, struct tx_error *e);
/* Sessions that use the credentials keep them alive. `c` may be NULL. */
void redis_credentials_release(struct redis_credentials *c);

/* Refreshes the credentials and makes a session, which borrows `host` and `fd`. End `*out` also after an error.
 * TX_EINVAL; TX_EREFUSED: others may read the key. */
int redis_tls_start(struct redis_tls **out, struct redis_credentials **credentials,
                    const struct redis_settings *s, const char *host, int fd, struct tx_error *e);
/* `t` may be NULL. */
void redis_tls_end(struct redis_tls *t);

enum { REDIS_TLS_DONE, REDIS_TLS_READS, REDIS_TLS_WRITES };

/* Continues the handshake. Returns what it waits for, or TX_EUNREACHABLE. */
int redis_tls_handshake(struct redis_tls *t, struct tx_error *e);
/* These return the number of bytes, 0 if the socket is not ready, or TX_EUNREACHABLE. After 0, the next send
 * must begin with the same bytes. */
ssize_t redis_tls_send(struct redis_tls *t, const void *bytes, size_t size, struct tx_error *e);
ssize_t redis_tls_recv(struct redis_tls *t, void *bytes, size_t size, struct tx_error *e);

#endif
