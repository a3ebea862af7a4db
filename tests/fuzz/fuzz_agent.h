/* fuzz_agent: what the agent target and its resource managers share. A resource's truth is kept here: what is
 * prepared, committed and rolled back in it, whatever the agent is told and tells. */
#ifndef ASSENT_TESTS_FUZZ_AGENT_H
#define ASSENT_TESTS_FUZZ_AGENT_H

#include "libtx/shared/util/txid.h"
#include "libtx/shared/util/words.h"
#include "participant/rm/rm.h"
#include "tests/fuzz/fuzz.h"

enum { FUZZ_AGENT_GROUP = 7, FUZZ_AGENT_SEQUENCES = 4, FUZZ_AGENT_BRANCHES = 2, FUZZ_AGENT_NONCE = 5 };

enum truth { TRUTH_NONE, TRUTH_PREPARED, TRUTH_READ_ONLY, TRUTH_COMMITTED, TRUTH_ROLLED_BACK };

/* Whose work it is, and may be prepared for; or-ed together. */
enum { BY_ANYBODY = 1, BY_SHOP = 2, BY_TILL = 4 };

struct fuzz_branch {
    enum truth truth;
    char resource; /* 'a' or 'b'; 0: nothing has been asked of it */
    bool by_hand;  /* somebody has finished it, or it was set back: nobody can tell truly any more */
    bool commit_told, rollback_told; /* by the coordinator */
    unsigned prepare_told;           /* BY_*: as whose */
    bool last;                       /* it has had its owner's last statement */
    bool proved, one_phase_asked;    /* by the application; and with the proof that it had been given: */
    char proof[PROOF_LIMIT + 1];     /* "": it has written nothing */
    bool voted[4];                   /* by kind of report */
    unsigned owner;                  /* BY_*: who has begun it */
};

/* NULL: no branch that there may be. */
struct fuzz_branch *fuzz_branch_of(const struct txid *id, unsigned number);

extern const struct rm_ops fuzz_rm_ops;

void fuzz_rm_begin(void);
/* Answers an operation that is under way (0: the newest), in one of the ways that are true. */
void fuzz_rm_answer(uint8_t which, uint8_t how);
/* All of them, and those that follow, as where connections break. */
void fuzz_rm_answer_all(void);
/* A work's connection breaks. */
void fuzz_rm_break(uint8_t which);
/* Resources come and go. */
void fuzz_rm_status(uint8_t which, bool up);
/* Somebody finishes what is prepared by hand, or it turns up late. */
void fuzz_rm_meddle(uint8_t which, uint8_t how);
/* What a work committed in one phase under this proof has become: TRUTH_NONE where it is not over. */
enum truth fuzz_rm_proved(const char *proof);
/* Of whoever's message is being handled. */
extern unsigned fuzz_agent_speaker;

#endif
