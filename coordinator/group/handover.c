/* handover: the rules by which a follower bids for the lead, and a leader yields it. */
#include "coordinator/group/handover.h"

#include <sys/param.h>

enum {
    /* A node that has yielded may recall the lead for this long, and makes no other bid. Otherwise one sender
     * could keep the lead going round. */
    REST_MS = 600000,
    WATCH_MS = REACH_HEARD_MS + 2000, /* how long it sends BID_WATCH */
    RECALL_MS = 3000,                 /* a lead that begins this soon after a recall is its result */
    PIN_MS = 30000,                   /* a pin ends if no follower has made a bid for this long */
    /* A node that an operator has relieved makes no bid for this long. A balancer may go on sending it requests
     * for several checks, which looks like a firewall. */
    RELIEF_MS = 15000,
    FIRST_BACKOFF_MS = 5000, /* doubles after each failed transfer, up to REST_MS */
    HEAD_START_MS = 2000,    /* other bidders go before the target of a failed transfer */
};

void handover_set_role(struct handover *h, uint64_t now, bool is_leading)
{
    if (now >= h->pin_until_ms || (h->is_leading && !is_leading))
        h->pin = PIN_NONE;
    if (is_leading && !h->is_leading)
        *h = (struct handover){.pin = h->pin, .pin_until_ms = now + PIN_MS};
    h->is_leading = is_leading;
}

void handover_note_relief(struct handover *h, uint64_t now)
{
    h->relieved_until_ms = now + RELIEF_MS;
}

/* The follower */

static void make_recall(struct handover *h, uint64_t now, struct handover_bid *bid)
{
    bool is_for_programs;

    /* A node that heard no program recalls the lead for its agents only once a program reaches it. That program
     * may run only now and then, and need them. */
    if (!h->yield.had_agents || (h->yield.had_stopped && !bid->stranded.is_reached))
        bid->stranded.n_agents = 0;
    is_for_programs = bid->stranded.n_programs > 0 || (h->yield.had_stopped && bid->stranded.n_agents > 0);
    if (bid->stranded.n_programs > 0 || bid->stranded.n_agents > 0)
        bid->kind = BID_RECALL;
    else if (h->yield.had_session && now - h->yield.at_ms < WATCH_MS)
        bid->kind = BID_WATCH;
    else
        return;
    h->pin = MAX(h->pin, is_for_programs ? PIN_PROGRAMS : PIN_OTHERS);
    h->pin_until_ms = now + RECALL_MS;
}

void handover_make_bid(struct handover *h, uint64_t now, bool is_lasting, struct handover_bid *bid)
{
    bid->kind = BID_NONE;
    if (now < h->relieved_until_ms)
        return;
    if (h->yield.at_ms != 0 && now - h->yield.at_ms < REST_MS)
        make_recall(h, now, bid);
    else if (is_lasting)
        bid->kind = BID_ASK;
}

/* The leader */

/* Whether programs are stranded, and the leader serves none. */
static bool has_stopped(const struct reach_tally *t)
{
    return t->stranded_programs > 0 && t->heard_programs == 0;
}

/* One program can open many connections, so programs outnumber others only together with an agent. */
static bool is_outnumbered(const struct reach_tally *t)
{
    return t->stranded_agents > t->heard_agents ||
           (t->stranded_agents > 0 && t->stranded_programs > t->heard_programs);
}

static bool wins(const struct handover *h, enum handover_bid_kind kind, const struct reach_tally *t)
{
    if (h->pin != PIN_NONE)
        return t->is_certain && has_stopped(t) && (h->pin != PIN_PROGRAMS || t->silence_ms >= REST_MS);
    if (kind == BID_RECALL)
        return t->stranded_programs > 0 || t->stranded_agents > 0;
    if (kind == BID_WATCH)
        return !t->has_heard_program && t->silence_ms >= REACH_HEARD_MS;
    return t->is_certain && (has_stopped(t) || is_outnumbered(t));
}

static void begin_transfer(struct handover *h, uint64_t now, uint64_t to)
{
    h->backoff_ms = h->backoff_ms == 0 ? FIRST_BACKOFF_MS : MIN(2 * h->backoff_ms, REST_MS);
    h->retry_ms = now + h->backoff_ms;
    h->last_target = to;
}

bool handover_take_bid(struct handover *h, uint64_t now, uint64_t bidder, enum handover_bid_kind kind,
                       const struct reach_tally *t)
{
    h->pin_until_ms = now + PIN_MS;
    if (now < h->retry_ms + (bidder == h->last_target ? HEAD_START_MS : 0) || !wins(h, kind, t))
        return false;
    begin_transfer(h, now, bidder);
    if (kind == BID_ASK) {
        h->yield.at_ms = now;
        h->yield.had_session = t->has_active_session;
        h->yield.had_agents = t->heard_agents > 0;
        h->yield.had_stopped = has_stopped(t);
    }
    return true;
}

uint64_t handover_choose_successor(struct handover *h, uint64_t now, const uint64_t *fit, size_t n)
{
    size_t next = 0;

    if (n == 0 || now < h->retry_ms)
        return 0;
    for (size_t i = 0; i < n; i++) {
        if (fit[i] == h->last_target)
            next = (i + 1) % n;
    }
    begin_transfer(h, now, fit[next]);
    return fit[next];
}

/* The message */

void handover_encode_bid(const struct handover_bid *bid, struct buf *out)
{
    buf_put_u8(out, (uint8_t)bid->kind);
    buf_put_u32(out, bid->stranded.n_agents);
    buf_put_u32(out, bid->stranded.n_programs);
    for (uint32_t i = 0; i < bid->stranded.n_programs; i++)
        buf_put_u64(out, bid->stranded.sessions[i]);
}

bool handover_decode_bid(struct handover_bid *bid, struct cur *c)
{
    uint8_t kind = cur_u8(c);

    bid->stranded.n_agents = cur_u32(c);
    bid->stranded.n_programs = cur_u32(c);
    if (kind == BID_NONE || kind > BID_WATCH || bid->stranded.n_programs > REACH_PROGRAM_LIMIT)
        return false;
    bid->kind = (enum handover_bid_kind)kind;
    for (uint32_t i = 0; i < bid->stranded.n_programs; i++)
        bid->stranded.sessions[i] = cur_u64(c);
    return cur_done(c);
}
