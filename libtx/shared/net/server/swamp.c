/* swamp: notices a queue of hellos that does not drain. */
#include "libtx/shared/net/server/swamp.h"

enum {
    BEHIND_MS = 100, /* after this time without an empty queue, a hello may be too old to answer */
    ANSWER_MS = 20,  /* one hello in this time is always answered */
    SAMPLE_MS = 750,
    FUTILE_SAMPLES = 3, /* long enough for the handshakes of a burst to finish */
    FINISHED_SHARE = 4, /* a sample is futile if less than one in this many handshakes has finished */
    SWAMPED_MS = 10000, /* the initiators that it has kept waiting need this long to come back */
};

void swamp_note_finished(struct swamp *s)
{
    s->n_finished++;
}

/* A sample that ended long ago says nothing about the present queue. */
static void renew_sample(struct swamp *s, uint64_t now_ms)
{
    if (now_ms - s->sample_ms < SAMPLE_MS)
        return;
    if (now_ms - s->answered_ms < SAMPLE_MS * FUTILE_SAMPLES && s->n_finished * FINISHED_SHARE < s->n_begun)
        s->n_futile++;
    else
        s->n_futile = 0;
    s->sample_ms = now_ms;
    s->n_begun = s->n_finished = 0;
}

bool swamp_skips_hello(struct swamp *s, uint64_t now_ms, bool has_queue)
{
    if (!has_queue)
        s->queued_ms = 0;
    else if (s->queued_ms == 0)
        s->queued_ms = now_ms;
    renew_sample(s, now_ms);
    if (has_queue && now_ms - s->queued_ms >= BEHIND_MS &&
        (s->n_futile >= FUTILE_SAMPLES || now_ms < s->until_ms) && now_ms - s->answered_ms < ANSWER_MS) {
        s->until_ms = now_ms + SWAMPED_MS;
        return true;
    }
    s->answered_ms = now_ms;
    s->n_begun++;
    return false;
}
