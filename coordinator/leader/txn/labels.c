/* labels: looks a transaction's label up in its decision's notes, or in memory. */
#include "coordinator/leader/txn/labels.h"

#include <stdlib.h>
#include <string.h>

#include "coordinator/leader/txn/decision_notes.h"

void labels_take_heartbeat(struct client_session *cs, const struct wire_heartbeat *m)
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

const char *labels_find(const struct leader *ld, const struct txid *id, char room[NAME_LIMIT + 1])
{
    const struct decision *decision = ledger_decision(ld->ledger, id->session, id->sequence);
    struct decision_notes notes;

    decision_notes_parse(decision != NULL ? decision->reason : NULL, &notes);
    return *notes.label != '\0' ? strcpy(room, notes.label) : label_in_memory(ld, id);
}

void labels_keep(const struct leader *ld, const struct txid *id, char **label)
{
    char room[NAME_LIMIT + 1];
    const char *text = *label == NULL ? labels_find(ld, id, room) : NULL;

    if (text != NULL)
        *label = strcpy(leader_alloc(1, strlen(text) + 1), text);
}
