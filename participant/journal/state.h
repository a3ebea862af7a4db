/* state: what a journal knows, and its branches in flight.
 *
 *   requests.c  answers the participant's callbacks, and queues records
 *   writer.c    writes the queued records in one frame, and replaces a full log
 *   applier.c   gives the durable commits to the store
 *   orphans.c   lets an operator finish the branches of other groups
 *   replay.c    rebuilds this state at the start
 *
 * These files use no thread, clock or system call. journal.c runs them. */
#ifndef ASSENT_PARTICIPANT_JOURNAL_STATE_H
#define ASSENT_PARTICIPANT_JOURNAL_STATE_H

#include <sys/queue.h>
#include <uthash.h>

#include "libtx/libtx_journal.h"
#include "libtx/shared/util/buf.h"
#include "libtx/shared/util/wal_format.h"
#include "participant/journal/names.h"

enum {
    JOURNAL_BRANCH_BYTES = 1 << 20,  /* the limit of a branch's record */
    JOURNAL_FLIGHT_BYTES = 64 << 20, /* the limit of all unfinished branches' records */
    JOURNAL_LOG_BYTES = 4 << 20,     /* the free room in a new log */
    JOURNAL_RETENTION_S = 24 * 3600,
};

/* A log is a segment (wal_format.h), followed by a table of committed branches (names.h). Its first frame has
 * JOURNAL_START and the branches that were prepared then, so the journal needs no other file. The previous log
 * stays, for a store that loses more commits than it should. */
#define JOURNAL_LOG "log"
#define JOURNAL_OLD_LOG "log.old"
#define JOURNAL_NEW_LOG "log.new"

enum { JOURNAL_FILE_SIZE = TX_BRANCH_SIZE + 16 /* a file's name: a word and a branch */ };

enum { JOURNAL_VERSION = 1 };

/* A position with this suffix means the same as one without. */
#define JOURNAL_TRIAL "-trial"

/* The types of entries. Strings are as in buf.h. */
enum journal_record {
    JOURNAL_START = 1, /* version u32; commits u64 and digest u64 of the position; the table's rows u64 */
    /* The branch's name; for each change its statement, a count u32 and the values. The entry's term is the
     * time of the prepare. */
    JOURNAL_PREPARE,
    JOURNAL_COMMIT,   /* the branch's name; the order of these records is the order of apply */
    JOURNAL_ROLLBACK, /* the branch's name */
};

struct journal_position {
    uint64_t journal; /* the journal's random id */
    uint64_t commits;
    uint64_t
        digest; /* of the committed names, in order; distinguishes copies of a journal that have diverged */
};

enum journal_phase {
    PHASE_ACTIVE,
    PHASE_PREPARING, /* in `queued` or `writing` */
    PHASE_PREPARED,
    PHASE_COMMITTING,   /* in `queued` or `writing` */
    PHASE_ROLLING_BACK, /* in `queued` or `writing` */
    PHASE_APPLYING,     /* in `committed` */
};

enum journal_orphan {
    ORPHAN_NONE,     /* the branch is not known to belong to another group */
    ORPHAN_WAITING,  /* only an operator can finish the branch */
    ORPHAN_DISPUTED, /* an operator has asked for both a commit and a rollback */
};

struct journal_change {
    STAILQ_ENTRY(journal_change) link;
    struct tx_change change;
    bool is_reserved;
    const char *values[]; /* the texts follow */
};

struct journal_branch {
    UT_hash_handle hh;
    TAILQ_ENTRY(journal_branch) link;
    char name[TX_BRANCH_SIZE];
    enum journal_phase phase;
    enum journal_orphan orphan;
    STAILQ_HEAD(, journal_change) changes;
    struct buf record;                /* the content of its JOURNAL_PREPARE */
    uint64_t prepared_ms;             /* since 1970 */
    struct journal_position position; /* set in PHASE_APPLYING */
    struct tx_error refusal;          /* with a code, the branch votes no */
    bool is_awaited;                  /* a request has got TX_PARTICIPANT_LATER, and no answer yet */
    bool is_skipped;                  /* an operator has given up its commit */
};

TAILQ_HEAD(journal_queue, journal_branch);

struct journal_config {
    struct tx_store store;
    struct journal_disk *disk;
    uint64_t log_bytes;
    uint64_t (*random)(void);
    void (*answer)(void *arg, const char *branch, int answer, const char *reason);
    void *arg;
};

struct journal {
    struct journal_config config;
    struct journal_branch *branches; /* by name, oldest first */
    struct journal_queue queued, writing, committed;
    size_t flight_bytes;
    struct journal_names names;
    struct journal_position head; /* after the last durable commit */
    unsigned ignored_digest;      /* of the operator's files that were last logged as ignored */

    /* The writer */
    int fd; /* -1: no log is open */
    struct wal_segment_header header;
    uint64_t offset;  /* of the next frame */
    uint64_t n_open;  /* branches whose prepare is in a frame, and whose end is not */
    uint8_t *frame;   /* the frame to write at `offset`, with its blank; NULL: none */
    size_t frame_len; /* without the blank */
    bool is_name_durable;
    uint64_t renewed_s; /* when the writer last tried to replace the log */

    /* The applier */
    char stored[TX_POSITION_SIZE]; /* the position that the store must have */
    size_t n_stored;               /* so many of `committed` are applied, and wait for the check of `stored` */
    bool is_unconfirmed;           /* the last check of `stored` has failed */
    bool has_unread;               /* an apply has succeeded without reading all changes */

    /* The last failure of each step, until that step succeeds. */
    struct tx_error write_error, renew_error, apply_error;
};

void journal_init(struct journal *j, const struct journal_config *config);
/* Releases all reservations, and frees everything. */
void journal_release(struct journal *j);
/* Returns why the journal takes no new work, or NULL. */
const char *journal_obstacle(const struct journal *j);
/* Stores a step's result in `last`, and logs it if it has changed. */
void journal_note_result(struct tx_error *last, int rc, const struct tx_error *e);
/* Makes the text of a failed callback valid, and supplies one if it is empty. Returns it. */
const char *journal_reason(struct tx_error *e, const char *callback, int result);
void journal_format_position(const struct journal_position *p, char out[TX_POSITION_SIZE]);

struct journal_branch *journal_find_branch(const struct journal *j, const char *name);
struct journal_branch *journal_begin_branch(struct journal *j, const char *name);
/* Appends a copy of the change, and returns it in *out. TX_ETOOBIG, TX_ENOMEM: the branch must not prepare. */
int journal_copy_change(struct journal *j, struct journal_branch *b, const struct tx_change *c,
                        struct journal_change **out, struct tx_error *e);
/* Calls the store's reserve. TX_ESTATEMENT, TX_EBUSY. */
int journal_reserve_change(struct journal *j, struct journal_change *c, struct tx_error *e);
/* Logs the changes that an operator gives up, so that somebody can redo them. */
void journal_log_changes(const struct journal_branch *b, const char *state);
/* Appends the branch to `queued`. The phase says which record it needs. */
void journal_queue_branch(struct journal *j, struct journal_branch *b, enum journal_phase phase);
/* Gives a branch whose commit is durable its position, and appends it to `committed`. */
void journal_commit_branch(struct journal *j, struct journal_branch *b);
/* Does nothing unless the branch is awaited. */
void journal_answer_branch(struct journal *j, struct journal_branch *b, int answer, const char *reason);
/* Answers the waiting requests of a queue with TX_EBUSY. The branches stay in it. */
void journal_fail_queue(struct journal *j, struct journal_queue *q, const char *reason);
/* Releases the branch's reservations, and frees it. It must be in no queue. */
void journal_end_branch(struct journal *j, struct journal_branch *b);

#endif
