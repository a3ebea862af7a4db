/* search: filters the items of each file, passes them on in reverse, and notes the gaps on its way. */
#include "coordinator/history/search.h"

#include <stdlib.h>
#include <sys/param.h>

#include "libtx/shared/util/clock.h"

/* The filter */

struct matcher {
    const struct history_filter *filter;
    struct txid id; /* filter->id if that is a whole one; otherwise its session is 0 */
};

static bool text_matches(const char *wanted, const char *text)
{
    return *wanted == '\0' || (text != NULL && strcmp(wanted, text) == 0);
}

static bool has_resource(const struct history_item *item, const char *resource)
{
    for (size_t i = 0; i < item->n_branches; i++) {
        if (strcmp(item->branches[i].resource, resource) == 0)
            return true;
    }
    return false;
}

static bool id_has_part(const struct txid *id, const char *part)
{
    char text[TXID_TEXT_SIZE];

    if (part[strspn(part, "0123456789abcdef-")] != '\0')
        return false;
    txid_format(id, text);
    return txid_has_part(text, part);
}

static bool overlaps_period(const struct history_filter *f, uint64_t from_ms, uint64_t until_ms)
{
    return until_ms >= f->since_ms && (f->until_ms == 0 || from_ms <= f->until_ms);
}

static bool item_matches(const struct matcher *m, const struct history_item *item)
{
    const struct history_filter *f = m->filter;

    if (*f->resource != '\0' && !has_resource(item, f->resource))
        return false;
    if (item->verdict == VERDICT_NONE)
        return f->wants_events;
    if (!overlaps_period(f, item->place.at_ms, item->place.at_ms) ||
        !text_matches(f->application, item->application) || !text_matches(f->name, item->name))
        return false;
    if (*f->id != '\0' && !(m->id.session != 0 ? txid_equal(&m->id, &item->id) : id_has_part(&item->id, f->id)))
        return false;
    return text_matches(f->id_or_name, item->name) || id_has_part(&item->id, f->id_or_name);
}

/* One file */

static bool is_before(struct history_place a, struct history_place b)
{
    return a.index < b.index || (a.index == b.index && a.number < b.number);
}

static bool read_item(const struct history_search *s, struct cur *from, struct history_item *item,
                      struct branch_ref room[BRANCH_LIMIT])
{
    bool is_read = history_get_item(from, item, room);

    item->id.group = s->group;
    return is_read;
}

/* Appends to `matches` a cursor for each matching item in the file's content. */
static void collect_matches(const struct history_search *s, uint64_t log_id, struct cur file,
                            struct buf *matches)
{
    struct matcher m = {.filter = &s->filter};
    struct branch_ref room[BRANCH_LIMIT];
    struct history_item item;
    struct history_batch b;

    if (!txid_parse(s->filter.id, &m.id))
        m.id.session = 0;
    while (history_get_batch(&file, log_id, &b) && b.span.after < s->place.index) {
        struct cur items;

        cur_init(&items, b.items, b.size_bytes);
        for (struct cur at = items; read_item(s, &items, &item, room); at = items) {
            if (is_before(item.place, s->place) && item_matches(&m, &item))
                buf_put_bytes(matches, &at, sizeof at);
        }
    }
}

/* Returns false if the page is full. */
static bool pass_matches(struct history_search *s, const struct buf *matches)
{
    const struct cur *cursors = (const struct cur *)matches->data;
    struct branch_ref room[BRANCH_LIMIT];
    struct history_item item;

    for (size_t i = matches->len / sizeof *cursors; i-- > 0;) {
        struct cur at = cursors[i];

        if (!read_item(s, &at, &item, room) || !s->take(s->arg, &item))
            return false;
        s->place = item.place;
        if (s->is_satisfied)
            return false;
    }
    return true;
}

/* Returns TX_OK, TX_ETOOBIG if the page is full, TX_ENOMEM, or an error of history_store_read(). */
static int search_file(struct history_store *store, const struct history_file *f, struct history_search *s)
{
    struct buf matches;
    struct cur file;
    uint8_t *data;
    size_t len;
    int rc;

    if (f->span.until_ms < s->filter.since_ms ||
        (!s->filter.wants_events && !overlaps_period(&s->filter, f->span.from_ms, f->span.until_ms)))
        return TX_OK;
    rc = history_store_read(store, f, &data, &len);
    if (rc != TX_OK)
        return rc;
    buf_init(&matches);
    cur_init(&file, data, len);
    collect_matches(s, store->log_id, file, &matches);
    if (matches.failed)
        rc = TX_ENOMEM;
    else if (!pass_matches(s, &matches))
        rc = TX_ETOOBIG;
    buf_release(&matches);
    free(data);
    return rc;
}

/* The walk */

/* Moves the place behind the entry `index`, and notes the entries that it has passed as a gap. */
static void cross_gap(struct history_search *s, uint64_t index, uint64_t at_ms)
{
    const struct history_gap gap = {MIN(at_ms, s->place.at_ms), MAX(at_ms, s->place.at_ms)};

    if (overlaps_period(&s->filter, gap.from_ms, gap.until_ms))
        s->gaps[s->n_gaps++] = gap;
    s->place = history_place_behind(index, at_ms);
}

void history_search_run(struct history_store *store, struct history_search *s)
{
    const struct history_file *f;

    s->n_gaps = 0;
    while ((f = history_store_find(store, s->place.index)) != NULL) {
        const struct history_span span = f->span;
        int rc;

        if (s->n_gaps + 2 > HISTORY_GAP_LIMIT)
            return;
        if (span.last < s->place.index)
            cross_gap(s, span.last, span.until_ms);
        rc = search_file(store, f, s);
        if (rc == TX_ETOOBIG)
            return;
        if (rc == TX_OK)
            s->place = history_place_behind(span.after, span.from_ms);
        else if (rc != TX_ECORRUPT) /* after damage, the next round finds the files that have replaced it */
            cross_gap(s, span.after, span.from_ms);
        if (clock_now_ms() >= s->deadline_ms && history_store_find(store, s->place.index) != NULL)
            return;
    }
    s->is_finished = true;
}
