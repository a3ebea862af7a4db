/* watermarks: remembers how far each node's log has come, in memory and in a file. Internal to replog.
 *
 * A node's watermark is the last committed entry that it has had on its disk. No crash or election takes such
 * an entry away. So a log that lacks it is an old copy, or belongs to a node that is joining anew under its
 * old number. old_copy.h has the consequences.
 *
 * Each message tells the receiver its watermark. The receiver compares, because it alone knows its present
 * log: a peer would mistake a late message for lost data. */
#ifndef ASSENT_RAFT_WATERMARKS_H
#define ASSENT_RAFT_WATERMARKS_H

#include <stdbool.h>

#include "coordinator/raft/watermark_list.h"

struct replog;

struct watermarks {
    struct watermark_list list;        /* keeps removed nodes while there is room, because they may return */
    bool was_member[WATERMARK_LIMIT];  /* for each item: its node has been in a configuration of this log */
    bool has_checked[WATERMARK_LIMIT]; /* for each item: its node has sent watermarks in this run */
    bool has_had_vote;                 /* this directory has been a voter, so it cannot be joining anew */
    bool is_changed;                   /* since the last save */
    uint64_t save_ms;                  /* the earliest time for the next save */
};

/* Reads the watermarks of the last run. Ignores a file that is missing, damaged or of another log, because the
 * other nodes have the same knowledge. */
void watermarks_load(struct replog *r);
/* Starts to write the file if anything has changed. */
void watermarks_save(struct replog *r);

/* Records the members of the current configuration. */
void watermarks_note_members(struct replog *r);
/* Records that a leader counts this node as a voter, or that it leads. */
void watermarks_note_vote(struct replog *r);
/* Records that the node has sent its watermarks, if the table has that node. */
void watermarks_note_check(struct replog *r, uint64_t node);
bool watermarks_is_checked_by(const struct replog *r, uint64_t node);
/* Returns whether the node has been a member, and no longer is. */
bool watermarks_is_removed(const struct replog *r, uint64_t node);

/* Returns this node's watermark as of now, with index 0 if the log in memory has no committed entry. */
struct watermark watermarks_measure(const struct replog *r);
/* Returns the highest known watermark of the node, with index 0 if there is none. */
struct watermark watermarks_find(const struct replog *r, uint64_t node);
/* Replaces the node's watermark. */
void watermarks_set(struct replog *r, struct watermark w);
/* Returns whether this node's log lacks the watermark's entry. */
bool watermarks_log_lacks(const struct replog *r, struct watermark w);

#endif
