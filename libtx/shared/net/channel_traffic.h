/* channel_traffic: what the calling thread has sent and received on all channels, including handshakes. A
 * daemon uses its channels only on its loop, so these are its totals. */
#ifndef ASSENT_CHANNEL_TRAFFIC_H
#define ASSENT_CHANNEL_TRAFFIC_H

#include <stdint.h>

struct channel_traffic {
    uint64_t sent_messages, sent_bytes, received_messages, received_bytes;
};

struct channel_traffic channel_count_traffic(void);

#endif
