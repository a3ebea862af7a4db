/* part: how the leader calls its parts. Lower folders never include or call a higher one: parts.c lists every
 * part, and fills in the hooks.
 *
 * A part is a file with state of its own, to which struct leader has a pointer. The file ends with its struct
 * leader_part. A part does no I/O and reads no clock, because the simulator runs it too. Its state is lost when
 * the node stops leading, so anything that must last belongs in the ledger. */
#ifndef ASSENT_LEADER_CORE_PART_H
#define ASSENT_LEADER_CORE_PART_H

#include "coordinator/leader/core/commit_fsm.h"
#include "coordinator/leader/core/interface.h"

struct known_agent;
struct leader_txn;

/* What a part does at each stage of the leader's life. Any function may be NULL. Apart from `clear`, they run
 * only while this node leads. */
struct leader_part {
    /* The part's own state, which lives as long as the leader and starts as zeros; see PART_STATE(). */
    size_t state_offset, state_size;
    /* Starts the part's work when this node takes the lead. */
    void (*begin)(struct leader *ld);
    /* Restarts timeouts after the process has stood still, because that silence was not the others' fault. */
    void (*refresh)(struct leader *ld);
    /* Handles timeouts, at each leader_tick(). */
    void (*tick)(struct leader *ld);
    /* These three end a turn of the event loop. `flush` always runs. `log_waiting` adds the records that waited
     * to share an entry (leader_propose_soon()). `send` runs after the entry is proposed. */
    void (*flush)(struct leader *ld);
    void (*log_waiting)(struct leader *ld);
    void (*send)(struct leader *ld);
    /* Handles the end of a proposal from leader_log(). Unless `committed`, it may be lost. */
    void (*proposed)(struct leader *ld, uint64_t proposal_id, bool committed);
    /* Empties the part's state when the node stops leading. With `notify`, waiting requests get an error. */
    void (*clear)(struct leader *ld, bool notify);
};

/* Names the pointer in struct leader that gets the part's state. */
#define PART_STATE(field) \
    .state_offset = offsetof(struct leader, field), .state_size = sizeof *((struct leader *)NULL)->field

/* What transactions need from the features above them. The named headers have the contracts. */
struct leader_hooks {
    /* pause/commit_pause.h; `delay_verdict` also recovery/recovery.h */
    bool (*delay_verdict)(struct leader *ld, struct leader_txn *t);
    void (*forget_verdict)(struct leader *ld, struct leader_txn *t);
    bool (*hurries_clients)(const struct leader *ld);
    /* calls/joins.h */
    bool (*hand_out_kept)(struct leader *ld, const struct leader_txn *decided, uint16_t branch);
    const uint8_t *(*list_calls)(const struct leader *ld, const struct txid *id, uint8_t bits[CALL_LIMIT / 8]);
    const char *(*find_service)(const struct leader *ld, const struct txid *id, uint16_t branch);
    /* recovery/lineage.h */
    void (*note_commit)(struct leader *ld, struct leader_txn *t, const struct commit_branch *b,
                        const struct known_agent *by);
    void (*note_abort)(struct leader *ld, struct leader_txn *t);
    const char *(*delaying_end)(const struct leader *ld, const struct leader_txn *t);
    /* recovery/recovery.h */
    const char *(*explain_doubt)(const struct leader *ld, const struct txid *id);
    void (*note_finished)(struct leader *ld, const struct leader_txn *t, const struct commit_branch *b);
    const char *(*find_awaited)(const struct leader *ld, const struct txid *id, const struct commit_fsm *listed,
                                enum commit_order order);
    const char *(*find_label)(const struct leader *ld, const struct txid *id);
};

#endif
