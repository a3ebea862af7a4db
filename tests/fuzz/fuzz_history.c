/*
 * fuzz_history: fuzzes the history's batches, which come from files and from other nodes (format.h).
 *
 * Input: the items of a batch. The target adds the header, and also reads the input as a damaged file.
 * Checks: an accepted item encodes to the same bytes, and each part of a batch is within it.
 */
#include "coordinator/history/format.h"
#include "tests/fuzz/targets.h"

enum { LOG_ID = 1, LAST = 4 };

static void check_items(const struct history_batch *b)
{
    struct branch_ref room[BRANCH_LIMIT];
    struct history_item item;
    struct buf again = {0};
    struct cur c;

    cur_init(&c, b->items, b->size_bytes);
    while (history_get_item(&c, &item, room)) {
        history_put_item(&again, &item);
        fuzz_check(!again.failed && again.len == (size_t)(c.p - b->items));
    }
    fuzz_check(again.len == 0 || memcmp(again.data, b->items, again.len) == 0);
    buf_release(&again);
}

void fuzz_history_run(const uint8_t *data, size_t len)
{
    struct history_batch b = {{.last = LAST}, data, len};
    uint8_t header[HISTORY_HEADER_SIZE];
    struct buf file = {0};
    struct cur c;

    history_put_header(header, &b, LOG_ID);
    buf_put_bytes(&file, header, sizeof header);
    buf_put_bytes(&file, data, len);
    buf_put_bytes(&file, data, len);
    fuzz_check(!file.failed);
    cur_init(&c, file.data, file.len);
    fuzz_check(history_get_batch(&c, LOG_ID, &b) && b.size_bytes == len);
    check_items(&b);
    for (uint64_t after = 0; after < LAST; after++) {
        const struct history_batch part = history_cut_batch(&b, after, after + 1);

        fuzz_check(part.items >= b.items && part.size_bytes <= len - (size_t)(part.items - b.items));
    }
    while (history_get_batch(&c, LOG_ID, &b))
        check_items(&b);
    buf_release(&file);
}

void fuzz_history_seed(struct fuzz_sink *to)
{
    static const struct branch_ref branches[] = {{.number = 1, .resource = "a", .evidence = "xid=1"},
                                                 {.number = 2, .kind = BRANCH_REMOTE, .resource = "b"}};
    struct buf b = {0};

    for (uint64_t index = 1; index <= LAST; index++)
        history_put_item(&b, &(struct history_item){.place = {index, 0, 1000},
                                                    .id = {0, 1, index, 2},
                                                    .verdict = (uint8_t)(index % 3),
                                                    .application = "shop",
                                                    .name = index % 2 == 0 ? "order" : NULL,
                                                    .n_branches = index % 3,
                                                    .branches = branches});
    fuzz_put_buf(to, &b);
}
