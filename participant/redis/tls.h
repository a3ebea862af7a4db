/* tls: TLS on a non-blocking socket. It uses GnuTLS, because not every hiredis has TLS. */
#ifndef ASSENT_PARTICIPANT_REDIS_TLS_H
#define ASSENT_PARTICIPANT_REDIS_TLS_H

#include <sys/types.h>

#include "participant/redis/settings.h"

#define REDIS_CLOSED_TEXT "the server closed the connection"

struct redis_tls;

/* TX_EINVAL: a file that the settings name is unusable. */
int redis_tls_check(const struct redis_settings *s, struct tx_error *e);
/* Makes a session, which borrows `host` and `fd`. It reads the files again, so a renewed certificate needs no
 * restart. End `*out` also after an error. TX_EINVAL. */
int redis_tls_start(struct redis_tls **out, const struct redis_settings *s, const char *host, int fd,
                    struct tx_error *e);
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
