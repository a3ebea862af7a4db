/* scan: the group's prepared branches in one broker, as recover() has last listed them. */
#ifndef ASSENT_LIBTX_XA_SCAN_H
#define ASSENT_LIBTX_XA_SCAN_H

#define HASH_NONFATAL_OOM 1
#include <uthash.h>

#include "libtx/shared/protocol/protocol.h"
#include "libtx/shared/protocol/txid.h"
#include "libtx/xa/wait.h"

struct xa_listed {
    struct {
        struct txid id;
        uint64_t branch;
    } key;
    uint64_t since_ms;     /* when this program first saw it, because XA gives no age */
    uint64_t number;       /* the last scan that listed it */
    uint64_t heuristic_ms; /* since when the leader has heard of its heuristic outcome; 0: it has not */
    bool is_unreported;
    UT_hash_handle hh;
};

/* Starts as zeros. */
struct xa_scan {
    uint64_t group;  /* 0: not known yet, so no branch is listed */
    uint64_t number; /* counts the scans that have begun */
    struct xa_wait wait;
    /* ◆ When `listed` was requested. It may lack any branch that was prepared later, however late it has come.
     */
    uint64_t as_of_ms;
    bool is_up; /* the last scan was complete; otherwise `listed` is from earlier ones */
    bool is_incomplete;
    char identity[NAME_LIMIT + 1]; /* valid while `is_up`; "": the server shows none */
    char error[XA_TEXT_SIZE];      /* valid unless `is_up` */
    struct xa_listed *listed;      /* the oldest comes first */
};

/* Lists the branches anew, or takes the pending list if it has come. No other call may be pending. Returns
 * whether it has a new and complete list. Pointers to the branches that are gone become invalid. */
bool xa_scan_run(struct xa_scan *s, const struct xa_server *server);
/* Marks the broker as down until the next scan. */
void xa_scan_fail(struct xa_scan *s, const char *error);
/* Returns NULL if the branch is not listed. */
struct xa_listed *xa_scan_find(const struct xa_scan *s, const struct txid *id, unsigned branch);
/* Takes a finished branch off the list, if it is there. */
void xa_scan_remove(struct xa_scan *s, const struct txid *id, unsigned branch);
/* ◆ Returns whether the list says nothing about a branch, because another server has prepared it.
 * `prepared_on` is that server's identity, or "" if it is unknown. */
bool xa_scan_is_of_other_server(const struct xa_scan *s, const char *prepared_on);
void xa_scan_release(struct xa_scan *s);

#endif
