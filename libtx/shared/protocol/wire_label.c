/* wire_label: transactions' business names in messages. See wire_field.h. */
#include <string.h>

#include "libtx/shared/protocol/wire_field.h"
#include "libtx/shared/util/utf8.h"

enum { LABEL_VERSION = 8 };

void wire_put_label(struct wire_writer *w, const char *label)
{
    if (w->version >= LABEL_VERSION)
        wire_put_optional(w, label != NULL && *label != '\0' ? label : NULL, NAME_LIMIT);
}

/* Rejects only empty labels, ASCII control characters and invalid UTF-8, which no release sends. Other
 * invisible characters are replaced when a label is printed. */
static bool label_valid(const char *label)
{
    const char *p = label;

    while ((unsigned char)*p >= ' ' && utf8_length(p) > 0)
        p += utf8_length(p);
    return p != label && *p == '\0';
}

const char *wire_get_label(struct wire_reader *r)
{
    const char *label = r->version >= LABEL_VERSION ? wire_get_optional(r, "label", NAME_LIMIT) : NULL;

    if (label == NULL || label_valid(label))
        return label;
    wire_reject_field(r, "label");
    return NULL;
}

void wire_put_labels(struct wire_writer *w, const struct wire_label *labels, size_t n)
{
    n = w->version >= LABEL_VERSION ? wire_put_count(w, n, LABEL_LIMIT) : 0;
    for (size_t i = 0; i < n; i++) {
        buf_put_u64(w->to, labels[i].sequence);
        wire_put_label(w, labels[i].text);
    }
}

const struct wire_label *wire_get_labels(struct wire_reader *r, size_t *n)
{
    struct wire_label *labels = r->scratch->labels;

    *n = r->version >= LABEL_VERSION ? wire_get_count(r, "labels", LABEL_LIMIT) : 0;
    for (size_t i = 0; i < *n; i++) {
        const char *text;

        labels[i] = (struct wire_label){.sequence = wire_get_u64(r, "label's transaction")};
        text = wire_get_label(r);
        if (text == NULL)
            wire_reject_field(r, "label");
        else
            memcpy(labels[i].text, text, strlen(text));
    }
    return labels;
}
