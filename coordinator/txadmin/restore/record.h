/* record: how far this machine has come in its latest restore. It is a JSON file in the node's directory:
 *
 *   {"version": 1, "step": "leading", "name": "20270131T140000Z", "generation": 7377…, "settled": false,
 *    "salvage": "/etc/assent/salvaged/…", "ledger": "the log of m3", "unconfirmed": […]} */
#ifndef ASSENT_TXADMIN_RESTORE_RECORD_H
#define ASSENT_TXADMIN_RESTORE_RECORD_H

#include "coordinator/txadmin/setup/setup.h"

#define RESTORE_RECORD_FILE ".setup-restore"

/* ◆ Each step is on disk before the work that it names begins. */
enum restore_step {
    RESTORE_NONE,
    RESTORE_RETIRING, /* the old node is being stopped, and its data set aside */
    RESTORE_STARTING, /* the node starts from the ledger, so any complete data is the restored group's */
    RESTORE_LEADING,  /* this machine has restored the group, and so may confirm that */
    RESTORE_JOINING,  /* the node joins a group that another machine has restored */
    RESTORE_FINISHED, /* all machines were members of the restored group, and nothing was left to do */
    RESTORE_STEPS,
};

struct restore_record {
    enum restore_step step;
    char name[sizeof "20270131T140000Z"]; /* when the restore began here; names what it sets aside */
    uint64_t generation;                  /* of the restored group (ledger_generation()); 0: not known yet */
    bool is_settled;                      /* the last run has left nothing that asks for a repetition */
    char salvage[PATH_MAX];               /* the file with this survivor's log; "": none */
    char ledger[PATH_MAX]; /* where the restored ledger came from; "": another machine chose it */
    cJSON *unconfirmed;    /* as in ledgers.h; may be NULL */
};

/* A missing file has the step RESTORE_NONE. Release the record in any case. */
int restore_record_load(struct restore_record *r, const struct setup *s, struct tx_error *e);
/* Starts the record of a new restore in memory, unless an interrupted one has not started its node yet. */
void restore_record_begin(struct restore_record *r);
int restore_record_store(struct restore_record *r, const struct setup *s, enum restore_step step,
                         struct tx_error *e);
void restore_record_release(struct restore_record *r);

#endif
