/*
 * test_rows: how an application sees an agent's answer (rows.h), which may be anything that wire_decode()
 * accepts.
 */
#include <limits.h>
#include <stdlib.h>

#include "libtx/txn/remote/rows.h"
#include "tests/lib/test.h"

static txn_rows *take(const struct wire_rows *w)
{
    struct channel_message none = {.data = NULL};
    txn_rows *rows = rows_take(w, &none);

    assert_non_null(rows);
    return rows;
}

TEST(test_values)
{
    struct buf cells;
    txn_rows *rows;

    buf_init(&cells);
    buf_put_str(&cells, "name");
    buf_put_str(&cells, "x");
    buf_put_str(&cells, NULL);
    rows = take(&(struct wire_rows){
        .n_rows = 2, .n_columns = 1, .cells = cells.data, .cells_len = cells.len, .affected = 3});
    assert_int_equal(txn_rows_count(rows), 2);
    assert_int_equal(txn_rows_columns(rows), 1);
    assert_string_equal(txn_rows_name(rows, 0), "name");
    assert_null(txn_rows_name(rows, 1));
    assert_null(txn_rows_name(rows, -1));
    assert_string_equal(txn_rows_value(rows, 0, 0), "x");
    assert_null(txn_rows_value(rows, 1, 0));
    assert_null(txn_rows_value(rows, 2, 0));
    assert_int_equal(txn_rows_affected(rows), 3);
    free(rows);
    buf_release(&cells);
}

TEST(test_lengths)
{
    struct buf cells;
    txn_rows *rows;

    buf_init(&cells);
    buf_put_str(&cells, "name");
    buf_put_value(&cells, "a\0b", 3);
    buf_put_value(&cells, NULL, 0);
    buf_put_value(&cells, "", 0);
    rows = take(&(struct wire_rows){.n_rows = 3, .n_columns = 1, .cells = cells.data, .cells_len = cells.len});
    assert_int_equal(txn_rows_length(rows, 0, 0), 3);
    assert_memory_equal(txn_rows_value(rows, 0, 0), "a\0b", 4);
    assert_int_equal(txn_rows_length(rows, 1, 0), 0);
    assert_null(txn_rows_value(rows, 1, 0));
    assert_int_equal(txn_rows_length(rows, 2, 0), 0);
    assert_string_equal(txn_rows_value(rows, 2, 0), "");
    assert_int_equal(txn_rows_length(rows, 3, 0), 0);
    free(rows);
    buf_release(&cells);
}

/* Rows without columns take no room in the message, so their number can exceed INT_MAX. */
TEST(test_no_count_is_negative)
{
    txn_rows *rows = take(&(struct wire_rows){.n_rows = UINT32_MAX, .affected = UINT64_MAX});

    assert_int_equal(txn_rows_count(rows), INT_MAX);
    assert_true(txn_rows_affected(rows) == LLONG_MAX);
    assert_null(txn_rows_value(rows, 0, 0));
    free(rows);
}
