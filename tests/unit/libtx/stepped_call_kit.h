/* stepped_call_kit: runs a call step by step under a stopped clock, so that the test can move the clock between
 * two steps. Include it in only one file of a program. */
#ifndef ASSENT_TESTS_STEPPED_CALL_KIT_H
#define ASSENT_TESTS_STEPPED_CALL_KIT_H

#include <poll.h>

#include "libtx/client/requests/rpc.h"
#include "libtx/client/requests/servers_internal.h"
#include "tests/lib/assertions.h"
#include "tests/lib/mocks/stopped_clock.h"
#include "tests/unit/countdown.h"

enum { STEPPED_PATIENCE_MS = 20000 };

/* Shortened twice, because many failed allocations drop a message, and a stopped clock never resends it. */
static inline int stepped_patience_ms(void)
{
    return countdown_patience(countdown_patience(STEPPED_PATIENCE_MS));
}

/* Replaces the C library's function: while the clock stands, only an event ends a sleep. */
int poll(struct pollfd *fds, nfds_t n, int ms)
{
    struct timespec limit;

    if (ms > 0 && stopped_clock_stands())
        ms = stepped_patience_ms();
    limit = (struct timespec){ms / 1000, (long)(ms % 1000) * 1000000};
    return ppoll(fds, n, ms < 0 ? NULL : &limit, NULL);
}

/* The test's teardown must call stopped_clock_end(). */
static inline void stepped_stop_clock(void)
{
    stopped_clock_begin(stepped_patience_ms());
}

static inline void stepped_receive(struct rpcs *cs, struct waiter *w)
{
    usleep(200);
    rpcs_wait(cs, w, NULL, 0, clock_now_ms());
}

/* Connects first, because without a handshake only a timer makes a call notice its new connection. */
static inline void stepped_start(struct rpc *c, struct rpcs *cs, const struct wire_message *m,
                                 struct rpc_server *agent)
{
    struct waiter *w = rpcs_waiter_take(cs);

    assert_non_null(w);
    while (stopped_clock_stands() && !channel_connected(&cs->leader->channel) &&
           *channel_why(&cs->leader->channel) == '\0')
        stepped_receive(cs, w);
    assert_int_equal(rpc_start(c, cs, w, m, agent, clock_now_ms() + STEPPED_PATIENCE_MS, NULL), TX_OK);
}

/* Takes what has arrived, and steps the call. Returns true when the call is over. */
static inline bool stepped_turn(struct rpc *c)
{
    stepped_receive(c->rpcs, c->waiter);
    return rpc_step(c);
}

/* Runs the call to its end without moving the clock, and returns its result. */
static inline int stepped_finish(struct rpc *c, struct tx_error *e)
{
    const struct wire_message *reply;
    struct rpcs *cs = c->rpcs;
    int rc;

    while (!stepped_turn(c))
        ;
    rc = rpc_result(c, &reply, e);
    rpc_end(c);
    rpcs_waiter_give(cs, c->waiter);
    return rc;
}

#endif
