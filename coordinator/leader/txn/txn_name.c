/* txn_name: stores a transaction's label in its decision's text, and looks it up there or in memory. */
#include "coordinator/leader/txn/txn_name.h"

#include <stdlib.h>
#include <string.h>

#include "coordinator/leader/txn/decision_facts.h"
#include "coordinator/ledger/nonce_line.h"
#include "libtx/shared/util/utf8.h"

/* Marks a label at the start of a decision's text. This is unambiguous, because no abort reason begins this way
 * and a label contains no newline (wire.h). */
#define LABEL_PREFIX "name: "

static bool has_label(const struct decision *decision)
{
    const char *text = nonce_line_skip(decision->reason);

    return text != NULL && strncmp(text, LABEL_PREFIX, strlen(LABEL_PREFIX)) == 0;
}

const char *txn_name_join(const char *label, const char *reason, char out[TEXT_LIMIT + 1])
{
    if (label == NULL)
        return reason;
    utf8_format(out, TEXT_LIMIT + 1, LABEL_PREFIX "%s%s%s", label, reason != NULL ? "\n" : "",
                reason != NULL ? reason : "");
    return out;
}

size_t txn_name_room(const char *label)
{
    return label != NULL ? TEXT_LIMIT - strlen(LABEL_PREFIX "\n") - strlen(label) : TEXT_LIMIT;
}

const char *txn_name_skip(const struct decision *decision)
{
    const char *text = nonce_line_skip(decision->reason), *newline;

    if (!has_label(decision))
        return text;
    newline = strchr(text, '\n');
    return newline != NULL ? newline + 1 : NULL;
}

const char *txn_name_reason(const struct decision *decision)
{
    return decision_facts_skip(txn_name_skip(decision));
}

void txn_name_heard(struct client_session *cs, const struct wire_heartbeat *m)
{
    free(cs->labels);
    cs->labels = NULL;
    cs->n_labels = m->n_labels;
    if (m->n_labels == 0)
        return;
    cs->labels = leader_alloc(m->n_labels, sizeof *m->labels);
    memcpy(cs->labels, m->labels, m->n_labels * sizeof *m->labels);
}

static const char *label_in_session(const struct leader *ld, const struct txid *id)
{
    const struct client_session *cs = leader_find_session(ld, id->session);

    for (size_t i = 0; cs != NULL && i < cs->n_labels; i++)
        if (cs->labels[i].sequence == id->sequence)
            return cs->labels[i].text;
    return NULL;
}

static const char *label_in_memory(const struct leader *ld, const struct txid *id)
{
    const struct leader_txn_key key = {id->session, id->sequence};
    const struct leader_txn *t;
    const char *label;

    HASH_FIND(hh, ld->txns, &key, sizeof key, t);
    if (t != NULL && t->label != NULL)
        return t->label;
    label = label_in_session(ld, id);
    return label != NULL ? label : ld->hooks->find_label(ld, id);
}

const char *txn_name_find(const struct leader *ld, const struct txid *id, char room[NAME_LIMIT + 1])
{
    const struct decision *decision = ledger_decision(ld->ledger, id->session, id->sequence);
    const char *label;

    if (decision == NULL || !has_label(decision))
        return label_in_memory(ld, id);
    label = nonce_line_skip(decision->reason) + strlen(LABEL_PREFIX);
    utf8_format(room, NAME_LIMIT + 1, "%.*s", (int)strcspn(label, "\n"), label);
    utf8_make_line(room);
    return room;
}

void txn_name_keep(const struct leader *ld, const struct txid *id, char **label)
{
    char room[NAME_LIMIT + 1];
    const char *text = *label == NULL ? txn_name_find(ld, id, room) : NULL;

    if (text != NULL)
        *label = strcpy(leader_alloc(1, strlen(text) + 1), text);
}
