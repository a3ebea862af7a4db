/*
 * fuzz_agent: the state that the agent target shares with its resource managers. It records what is really
 * prepared, committed and rolled back, regardless of the agent's messages.
 */
#ifndef ASSENT_TESTS_FUZZ_AGENT_H
#define ASSENT_TESTS_FUZZ_AGENT_H

#include "libtx/shared/protocol/protocol.h"
#include "libtx/shared/protocol/txid.h"
#include "participant/rm/rm.h"
#include "tests/fuzz/fuzz.h"

enum { FUZZ_AGENT_GROUP = 7, FUZZ_AGENT_SEQUENCES = 4, FUZZ_AGENT_BRANCHES = 2, FUZZ_AGENT_NONCE = 5 };

enum truth { TRUTH_NONE, TRUTH_PREPARED, TRUTH_READ_ONLY, TRUTH_COMMITTED, TRUTH_ROLLED_BACK };

/* Bit flags for the clients that can own a branch. */
enum { BY_ANYBODY = 1, BY_SHOP = 2, BY_TILL = 4 };

struct fuzz_branch {
    enum truth truth;
    char resource; /* 'a' or 'b'; 0 if the branch is still unused */
    bool by_hand;  /* the branch was finished by hand or restored, so reports may be wrong */
    bool commit_delivered, rollback_delivered; /* the coordinator has given this order */
    unsigned prepare_delivered;                /* BY_*: the owners named in orders to prepare */
    bool last;                                 /* the owner has sent the last statement */
    bool proved, one_phase_asked; /* the application has got evidence; has asked to commit with it */
    char evidence[EVIDENCE_LIMIT +
                  1]; /* the evidence that the application got; empty if the branch wrote nothing */
    bool voted[4];    /* indexed by the kind of report */
    unsigned owner;   /* BY_*: the client that began the branch */
};

/* Returns NULL if the id or the number is outside the target's range. */
struct fuzz_branch *fuzz_branch_of(const struct txid *id, unsigned number);

extern const struct rm_ops fuzz_rm_ops;

void fuzz_rm_begin(void);
/* Completes a pending operation (0 is the newest) with the truthful answer that `how` selects. */
void fuzz_rm_answer(uint8_t which, uint8_t how);
/* Completes all pending operations, and any that they trigger, as if the connections had broken. */
void fuzz_rm_answer_all(void);
/* Breaks the connection of an open branch. */
void fuzz_rm_break(uint8_t which);
/* Reports a resource as up or down. */
void fuzz_rm_status(uint8_t which, bool up);
/* Finishes a prepared branch by hand, or makes one appear late. */
void fuzz_rm_meddle(uint8_t which, uint8_t how);
/* Returns the outcome of the one-phase commit with this evidence, or TRUTH_NONE if it has not ended. */
enum truth fuzz_rm_proved(const char *evidence);
/* The sender (BY_*) of the message that is being handled. */
extern unsigned fuzz_agent_speaker;

#endif
