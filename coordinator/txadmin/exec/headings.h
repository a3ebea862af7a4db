/* headings: finds a reversal that only a comment such as "-- Down" separates from a migration's work. Pure. */
#ifndef ASSENT_TXADMIN_EXEC_HEADINGS_H
#define ASSENT_TXADMIN_EXEC_HEADINGS_H

#include "coordinator/txadmin/exec/split.h"

/* Zero at the beginning of a script. Each line is that of a reversal heading, or 0. */
struct headings {
    bool has_work;    /* a statement other than SET has been passed */
    bool has_up;      /* an Up heading begins a part */
    bool mentions_up; /* an Up heading has been passed, even one that may belong to the file's summary */
    /* The word that the leading heading and all later ones share, if each also has a title or a number, as in
     * "Undo 2" and "Undo 1". Otherwise NULL, because the first may be a label in the file's summary. */
    const char *series;
    const char *open_series; /* the word of the heading in `open_line` if it has a title or a number, or NULL */
    unsigned open_line;      /* no statement has followed this heading yet */
    unsigned leading_line;   /* above the script's first work */
    unsigned later_line;     /* the first reversal heading that stands between statements */
};

/* Call this for each piece outside of a marked Down part. `from` is the lexer before split_next() returned it.
 */
void headings_take_piece(struct headings *h, const struct piece *p, struct lexer from);
/* Call this for each piece of a marked Down part. */
void headings_skip_piece(struct headings *h);
/* Returns the line of a reversal heading with a statement below it. Returns 0 if there is none, or if the whole
 * script is a reversal, which the user has then chosen. With `has_marked_parts`, the whole Up part may be a
 * reversal too. */
unsigned headings_find_reversal(const struct headings *h, bool has_marked_parts);

#endif
