/* input: reads from a PostgreSQL connection without blocking the event loop for long. */
#ifndef ASSENT_POSTGRESQL_INPUT_H
#define ASSENT_POSTGRESQL_INPUT_H

#include <libpq-fe.h>
#include <stdbool.h>
#include <stdint.h>

enum { PG_INPUT_MAX_BYTES = 256 << 10 };

/* Like PQconsumeInput(), but reads at most PG_INPUT_MAX_BYTES, and adds their number to `*total_bytes`. The
 * rest stays in the socket, which therefore remains readable. */
bool pg_input_consume(PGconn *pg, uint64_t *total_bytes);
/* Like PQconsumeInput(), but takes only what is already decrypted. Call it before waiting for the socket,
 * because some versions of libpq leave up to half of a TLS record unread, and nothing announces that. */
bool pg_input_consume_decrypted(PGconn *pg);

#endif
