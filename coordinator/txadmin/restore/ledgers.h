/* ledgers: gathers backups and salvages, and chooses the newest.
 *
 * A salvage is a survivor's log. Its file has one line of JSON, followed by a backup (ledger/backup.h):
 *
 *   {"version": 1, "host": "m3", "confirmed_index": 812, "unconfirmed_total": 1,
 *    "unconfirmed": [{"id": "…", "decision": "commit"}]}
 *
 * A survivor that has retired, and leaves the restore to another one, writes a copy that adds "for": "m4". */
#ifndef ASSENT_TXADMIN_RESTORE_LEDGERS_H
#define ASSENT_TXADMIN_RESTORE_LEDGERS_H

#include "coordinator/ledger/backup.h"
#include "coordinator/txadmin/restore/survey.h"
#include "coordinator/txadmin/setup/setup.h"

struct candidate {
    struct candidate *prev, *next;
    char path[PATH_MAX];   /* "": the log of this machine's running node */
    char origin[PATH_MAX]; /* for people */
    cJSON *salvage;        /* the first line of a salvage; NULL for a backup */
    bool is_named;         /* the operator has named it */
    struct backup backup;
    struct ledger *ledger;
};

/* Starts zeroed. */
struct ledgers {
    struct candidate *all;
    struct candidate *live; /* the result of ledgers_salvage(), or NULL */
};

/* Loads the command's operands, this machine's daily backup, and its earlier salvages. Fails if one is damaged,
 * because that may be the newest, or if it belongs to a restore point. */
int ledgers_gather(struct ledgers *l, const struct setup *s, struct tx_error *e);
/* Adds the log of this machine's node. Prints any error. */
enum exit_status ledgers_salvage(struct ledgers *l, const struct arguments *a, const struct machine *self);
/* Writes l->live to a new file for the user of sudo, and returns its path. `name` is the restore's. */
int ledgers_store_salvage(const struct ledgers *l, const struct setup *s, const char *name, char path[PATH_MAX],
                          struct tx_error *e);
/* Likewise writes a copy of the best salvage of `self` for the machine `heir`. Call it only once the node has
 * retired, because the copy proves that. */
int ledgers_store_handover(const struct ledgers *l, const struct setup *s, const char *name,
                           const struct machine *self, const char *heir, char path[PATH_MAX],
                           struct tx_error *e);
/* Whether the operator has named a salvage that `one` has written for `self`, since the latest known restore.
 */
bool ledgers_have_handover(const struct ledgers *l, const struct machine *one, const struct machine *self);
bool ledgers_have_named_backup(const struct ledgers *l);
/* Fails if there is no ledger, or if they do not all belong to the group of `keys`, the text of a keys file. */
int ledgers_choose(const struct ledgers *l, const char *keys, const struct candidate **newest,
                   struct tx_error *e);
/* Returns [{id, decision, host}]: the unconfirmed decisions of the salvages that are from the same log as
 * `newest`. The caller frees it. */
cJSON *ledgers_list_unconfirmed(const struct ledgers *l, const struct candidate *newest);
/* Adds the addresses of the ledger's nodes to the survey. */
void ledgers_add_addresses(const struct candidate *c, struct survey *v);
void ledgers_release(struct ledgers *l);

#endif
