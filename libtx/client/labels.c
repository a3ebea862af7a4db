/* labels: see labels.h. */
#include "libtx/client/labels.h"

#include <string.h>
#include <utlist.h>

#include "libtx/shared/util/utf8.h"

void labels_init(struct labels *all)
{
    pthread_mutex_init(&all->mutex, NULL);
    all->list = NULL;
}

void labels_release(struct labels *all)
{
    pthread_mutex_destroy(&all->mutex);
}

void labels_set(struct labels *all, struct label *l, const struct txid *id, const char *text)
{
    bool was_listed = *l->text != '\0';

    if (!was_listed && *text == '\0')
        return;
    pthread_mutex_lock(&all->mutex);
    utf8_format(l->text, sizeof l->text, "%s", text);
    utf8_make_line(l->text);
    l->session = id->session;
    l->sequence = id->sequence;
    if (!was_listed && *l->text != '\0')
        DL_APPEND(all->list, l);
    else if (was_listed && *l->text == '\0')
        DL_DELETE(all->list, l);
    pthread_mutex_unlock(&all->mutex);
}

size_t labels_copy(struct labels *all, uint64_t session, struct wire_label out[LABEL_LIMIT])
{
    size_t n = 0;

    pthread_mutex_lock(&all->mutex);
    for (const struct label *l = all->list; l != NULL && n < LABEL_LIMIT; l = l->next) {
        if (l->session != session)
            continue;
        out[n].sequence = l->sequence;
        memcpy(out[n++].text, l->text, sizeof l->text);
    }
    pthread_mutex_unlock(&all->mutex);
    return n;
}
