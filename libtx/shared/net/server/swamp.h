/* swamp: decides which HELLOs a server skips while it is far behind. Pure: no I/O and no clock.
 *
 * An initiator replaces its HELLO after 250 ms and its connection after 2 s, and ignores a late answer. A
 * server that answered a long queue in order would finish no handshake, and so the queue would never shrink. A
 * server is swamped once that happens; a mere burst is answered in full. */
#ifndef ASSENT_NET_SWAMP_H
#define ASSENT_NET_SWAMP_H

#include <stdbool.h>
#include <stdint.h>

/* Starts as zeros. */
struct swamp {
    /* The messages that were read since the queue was last empty. */
    uint64_t n_messages, n_hellos;
    uint64_t first_hello_ms;
    uint64_t answered_ms; /* the last HELLO that was not skipped */
    /* The handshakes that began and finished since sample_ms. */
    uint64_t sample_ms, n_begun, n_finished;
    unsigned n_futile; /* in so many samples in a row, most handshakes did not finish */
    uint64_t until_ms; /* the server is swamped, and wants few new connections, until then; 0: it never was */
};

/* Call this after each read from the server's queue. */
void swamp_note_read(struct swamp *s, bool has_message);
/* Call this when an initiator has proved its key. */
void swamp_note_finished(struct swamp *s);
/* Counts the HELLO that was just read, and returns true if it must get no answer. Pass only HELLOs within their
 * connection's limits, or one flooding connection would make the server skip the others. */
bool swamp_skips_hello(struct swamp *s, uint64_t now_ms);

#endif
