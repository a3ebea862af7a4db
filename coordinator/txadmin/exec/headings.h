/* headings: finds a reversal that only a comment such as "-- Down" separates from a migration's work. Pure. */
#ifndef ASSENT_TXADMIN_EXEC_HEADINGS_H
#define ASSENT_TXADMIN_EXEC_HEADINGS_H

#include "coordinator/txadmin/exec/split.h"

/* Zero at the beginning of a script. Each line is that of a reversal heading, or 0. */
struct headings {
    bool has_work;    /* a statement other than SET has been passed */
    bool has_up;      /* an Up heading begins a part */
    bool mentions_up; /* an Up heading has been passed, even one that may belong to the file's summary */
    /* The first work has a reversal heading that is no label in the file's summary, such as "Rollback:". */
    bool begins_as_reversal;
    unsigned open_line;    /* no statement has followed this heading yet */
    bool is_open_label;    /* the heading in `open_line` has a colon */
    unsigned leading_line; /* above the script's first work */
    unsigned later_line;   /* between statements */
};

/* Call this for each piece. `from` is the lexer before split_next() returned it. */
void headings_take_piece(struct headings *h, const struct piece *p, struct lexer from);
/* Returns the line of a reversal heading with a statement below it. Returns 0 if there is none, or if the whole
 * script is a reversal, which the user has then chosen. */
unsigned headings_find_reversal(const struct headings *h);

#endif
