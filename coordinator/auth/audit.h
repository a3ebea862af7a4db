/* audit: records what operators do, and which requests were denied to whom.
 *
 * Each action gets one line, in a file of its own or in the daemon's log with event=audit:
 *
 * 2026-11-27T19:39:24.123Z name=ops key=pJ0vXXa1 act=resolve what=… verdict=commit outcome=ok
 *
 * No value can forge a line or a key=value pair: every value with special characters is quoted and escaped. The
 * line is written before the answer is sent, if the destination keeps up (spool.h). Repeated denials are
 * counted and reported once a second, so that hostile traffic cannot fill the disk. */
#ifndef ASSENT_AUTH_AUDIT_H
#define ASSENT_AUTH_AUDIT_H

#include <stddef.h>
#include <stdint.h>

#include "coordinator/auth/audit_file.h"
#include "libtx/shared/net/keys.h"
#include "libtx/shared/protocol/protocol.h"
#include "libtx/shared/util/err.h"

enum {
    LOCKOUT_LIMIT = 8,      /* when the list is full, a new program replaces the least recently refused one */
    LOCKOUT_MS = 600000,    /* a program is listed for this long after its last attempt */
    AUDIT_MORE = 4,         /* limit of extra key=value pairs in an audit line */
    AUDIT_WINDOW_MS = 1000, /* time between two lines about the same denial */
    AUDIT_KEYS = 64,        /* counters reserved for known keys, one for each key's first denied action */
    AUDIT_REPEATS = 16,     /* counters for all other denials; a denial without a free one counts as "others" */
};

/* A program that the coordinator recently refused, for an operator who wonders why it does not work. */
struct lockout {
    uint8_t key[KEY_SIZE];
    char name[NAME_LIMIT + 1], why[TEXT_LIMIT + 1]; /* `name` is empty if the key is unknown */
    char agent[NAME_LIMIT + 1];                     /* see struct audit_entry; may be empty */
    uint64_t seen_ms;                               /* time of the last refusal; 0 marks a free slot */
};

struct lockouts {
    struct lockout items[LOCKOUT_LIMIT];
};

/* Returns the i-th program that was refused within LOCKOUT_MS, or NULL if there are no more. */
const struct lockout *lockouts_get(const struct lockouts *l, uint64_t now, size_t i);

enum audit_outcome {
    AUDIT_BEGUN,   /* the action has started; a later audit line reports its result */
    AUDIT_OK,      /* the action succeeded */
    AUDIT_UNKNOWN, /* the action started, and this node does not know how it ended */
    AUDIT_REFUSED, /* the sender had permission, but the action was invalid or failed */
    AUDIT_DENIED,  /* the sender lacks the permission */
};

struct audit_entry {
    const char *name;   /* the sender's name; NULL if it is unknown, or the node runs with `insecure` */
    const uint8_t *key; /* the sender's public key; NULL if there is none */
    const char *act;    /* a command, a message type, or "handshake" */
    const char *what;   /* the subject, such as a transaction id; may be NULL */
    struct audit_pair {
        const char *name, *value; /* value NULL: this pair is left out */
    } more[AUDIT_MORE];
    enum audit_outcome outcome;
    bool locked_out;   /* the denial keeps a program from doing its work; audit_lockouts() then lists it */
    const char *agent; /* the name under which a locked out program wanted to serve; may be NULL */
    const char *error; /* may be NULL */
    uint64_t count;    /* how many repeated denials this line sums up; 0 for a single action */
};

/* Formats the key=value pairs of an audit line, without time and newline. */
void audit_format(const struct audit_entry *entry, char out[AUDIT_LINE]);

struct audit;

/* Opens the audit log, with the errors of audit_file_open(). If `path` is NULL, the lines go to the daemon's
 * log. */
int audit_open(struct audit **out, const char *path, struct tx_error *e);
/* Writes the denials that are counted and not reported yet, and frees `a`, which may be NULL. */
void audit_close(struct audit *a);
/* Opens the file again after it was renamed (SIGHUP). If that fails, keeps writing to the old file and reports
 * it in the daemon's log. */
void audit_reopen(struct audit *a);

/* Writes a line. `now` is monotonic, in milliseconds. If the file cannot be written, the line and the reason go
 * to the daemon's log. */
void audit_write(struct audit *a, uint64_t now, const struct audit_entry *entry);
/* Whether the destination hangs. Begin no action meanwhile, because a kill would leave it unrecorded. */
bool audit_is_stalled(struct audit *a);
/* Writes the lines that wait for the file. Call it before an exit without audit_close(). */
void audit_drain(struct audit *a);
/* Returns the programs that were recently refused. */
const struct lockouts *audit_lockouts(const struct audit *a);
/* Drops the agent from the refused programs, because it now serves, perhaps with another key. */
void audit_admit_agent(struct audit *a, const char *agent);
/* Reports the counted denials. Call it several times a second. */
void audit_tick(struct audit *a, uint64_t now);

#endif
