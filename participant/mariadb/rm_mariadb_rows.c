/* rm_mariadb_rows: a statement's rows, as a message carries them; see rm_mariadb_impl.h. */
#include <string.h>

#include "participant/mariadb/connection/rm_mariadb_impl.h"

void rm_mariadb_rows_init(struct maria_rows *r)
{
    memset(r, 0, sizeof *r);
    buf_init(&r->cells);
}

void rm_mariadb_rows_release(struct maria_rows *r)
{
    buf_release(&r->cells);
}

void rm_mariadb_rows_reset(struct maria_rows *r)
{
    r->n_rows = 0;
    r->n_columns = 0;
    r->refused = NULL;
    buf_reset(&r->cells);
}

void rm_mariadb_rows_columns(struct maria_rows *r, const MYSQL_FIELD *fields, unsigned n)
{
    r->n_columns = (uint16_t)n;
    for (unsigned i = 0; i < n; i++)
        buf_put_str(&r->cells, fields[i].name);
}

/* If the rows no longer fit into a message, the others are read and dropped. */
bool rm_mariadb_rows_add(struct maria_rows *r, const char *const *values, const unsigned long *lengths,
                         unsigned n)
{
    size_t room = r->cells.cap;

    if (r->refused != NULL)
        return true;
    r->n_rows++;
    for (unsigned i = 0; i < n; i++)
        buf_put_value(&r->cells, values[i], lengths[i]);
    if (r->cells.failed || r->cells.len > ROWS_LIMIT - 1024)
        r->refused = "the rows are more than a message may carry; ask for fewer at a time";
    else if (r->cells.cap > room && rm_mariadb_flood_fills_memory(r->cells.cap))
        r->refused = MARIA_MEMORY_TEXT;
    if (r->refused != NULL)
        buf_release(&r->cells);
    return r->refused == NULL;
}

bool rm_mariadb_rows_result(const struct maria_rows *r, const struct maria_result *result,
                            struct wire_rows *rows, char text[TEXT_LIMIT + 1])
{
    *rows = (struct wire_rows){.code = TX_OK};
    if (r->refused != NULL) {
        rows->code = TX_ETOOBIG;
        rows->text = r->refused;
    } else if (result->error != 0) {
        rm_mariadb_error_text(result, text, TEXT_LIMIT + 1);
        rows->code = TX_ESTATEMENT;
        rows->text = text;
    } else {
        rows->affected = result->affected;
        rows->n_rows = r->n_rows;
        rows->n_columns = r->n_columns;
        rows->cells = r->cells.data;
        rows->cells_len = r->cells.len;
    }
    return rows->code == TX_OK;
}
