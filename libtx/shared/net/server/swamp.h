/* swamp: decides which handshakes a server skips while it is far behind. Pure: no I/O and no clock.
 *
 * An initiator gives up a handshake after a second, and connects again. A server that answered a long queue in
 * order would finish no handshake, and so the queue would never shrink. A server is swamped once that happens;
 * a mere burst is answered in full. */
#ifndef ASSENT_NET_SWAMP_H
#define ASSENT_NET_SWAMP_H

#include <stdbool.h>
#include <stdint.h>

/* Starts as zeros. */
struct swamp {
    uint64_t queued_ms; /* since when every hello has had further connections behind it; 0: the last had none */
    uint64_t answered_ms; /* the last hello that was not skipped */
    /* The handshakes that began and finished since sample_ms. */
    uint64_t sample_ms, n_begun, n_finished;
    unsigned n_futile; /* in so many samples in a row, most handshakes did not finish */
    uint64_t until_ms; /* the server is swamped, and wants few new connections, until then; 0: it never was */
};

/* Call this when an initiator has proved its key. */
void swamp_note_finished(struct swamp *s);
/* Counts the first message of a handshake, and returns true if it must get no answer. `has_queue`: further
 * connections are waiting to be accepted. */
bool swamp_skips_hello(struct swamp *s, uint64_t now_ms, bool has_queue);

#endif
