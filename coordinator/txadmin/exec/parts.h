/* parts: follows the Up and Down parts of a migration, and refuses one whose marks could mean two things. Pure.
 */
#ifndef ASSENT_TXADMIN_EXEC_PARTS_H
#define ASSENT_TXADMIN_EXEC_PARTS_H

#include "coordinator/txadmin/exec/headings.h"
#include "coordinator/txadmin/exec/mark.h"
#include "coordinator/txadmin/exec/split.h"
#include "libtx/shared/util/err.h"

/* Zero at the beginning of a script. Each line is 0 until such a piece has been passed. */
struct parts {
    unsigned up_tools;         /* a bit for each tool whose MARK_UP has been passed */
    unsigned foreign_up_tools; /* a bit for each tool whose MARK_FOREIGN_UP has been passed */
    bool has_exact_up, is_down, inserts_variables;
    bool has_begun;          /* a statement or a bare foreign Up mark has been passed */
    unsigned work_line;      /* of the first statement other than SET */
    unsigned lone_down_line; /* of a foreign Down mark that counts only if its Up mark follows */
    enum mark_tool lone_down_tool;
    struct mark doubt; /* leaves open whether the next statement should run */
    unsigned doubt_line;
    unsigned down_tools;   /* a bit for each tool whose MARK_DOWN has been passed */
    bool has_foreign_pair; /* all marks of a foreign tool have been passed */
    struct headings headings;
};

/* Each returns TX_EINVAL if the script is refused; the message has the line and the remedy. */

int parts_take_mark(struct parts *p, const struct token *t, struct tx_error *e);
/* Takes a statement of either part, and the marks inside it. `from` is the lexer before split_next() returned
 * it, and `end` its position afterwards. */
int parts_take_statement(struct parts *p, const struct piece *s, struct lexer from, const char *end,
                         struct tx_error *e);
int parts_take_end(struct parts *p, struct tx_error *e);

#endif
