/* statement_grant: the resources to which a client may send statements, and how they change. Pure. */
#ifndef ASSENT_STATEMENT_GRANT_H
#define ASSENT_STATEMENT_GRANT_H

#include <stdbool.h>

#include "libtx/shared/net/keys.h"

/* Both lists are in the format of grant_has(). A zeroed struct allows nothing. */
struct statement_grant {
    char allowed[KEY_GRANT_LIMIT + 1];
    char withdrawn[KEY_GRANT_LIMIT + 1]; /* all that was ever withdrawn; "*" once the names no longer fit */
};

/* These numbers are stored in the log. */
enum grant_change {
    GRANT_ADD,
    /* Adds only what was never withdrawn. Setup, the chart and keys files repeat their grants, and must not
     * undo an operator's withdrawal. */
    GRANT_OFFER,
    GRANT_WITHDRAW,
};

/* `resources` must have passed grant_check(). After an error, `g` is unchanged. TX_EINVAL: the list would be
 * too long. TX_EREFUSED: a resource to withdraw is not granted by its name. */
int statement_grant_change(struct statement_grant *g, enum grant_change change, const char *resources,
                           struct tx_error *e);
/* Adds to what an offer leaves out. */
void statement_grant_note_withdrawn(struct statement_grant *g, const char *resources);
bool statement_grant_equal(const struct statement_grant *a, const struct statement_grant *b);
/* Returns false if the change has no effect. Returns true if it fails. */
bool statement_grant_is_due(const struct statement_grant *g, enum grant_change change, const char *resources);

#endif
