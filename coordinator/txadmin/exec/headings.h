/* headings: finds a reversal that only a comment such as "-- Down" separates from a migration's work. Pure. */
#ifndef ASSENT_TXADMIN_EXEC_HEADINGS_H
#define ASSENT_TXADMIN_EXEC_HEADINGS_H

#include "coordinator/txadmin/exec/split.h"

/* Zero at the beginning of a script. */
struct headings {
    enum {
        HEADINGS_NO_UP,
        HEADINGS_TITLED_UP, /* counts from the next statement on, because a file's summary may describe both
                               parts */
        HEADINGS_UP,
    } up;
    unsigned down_line;     /* of a reversal heading after an Up, until a statement or another Up follows */
    unsigned early_line;    /* of a bare Down heading before any Up */
    bool has_early_work;    /* a statement follows `early_line` */
    unsigned reversal_line; /* the result: the first reversal heading with a statement below it, or 0 */
    /* These three also count a vague heading, such as "Forward" or "Undo". */
    bool has_any_up;
    unsigned any_down_line, warning_line; /* like `down_line` and `reversal_line` */
    bool is_down_firm;                    /* only a mark or a bare "Up" ends the part at `down_line` */
    bool has_dotted_up;                   /* after "-- up.", a "-- down." is never the end of a sentence */
    bool has_dbmate_up;
};

/* Call this for each piece. `from` is the lexer before split_next() returned it. */
void headings_take_piece(struct headings *h, const struct piece *p, struct lexer from);

#endif
