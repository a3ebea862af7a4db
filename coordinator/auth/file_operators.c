/* file_operators: see file_operators.h. Format of a list: number of lines (u16), then that many lines of a keys
 * file. */
#include "coordinator/auth/file_operators.h"

enum { LINE_LIMIT = 1023 /* in bytes */ };

static bool is_new_operator(const struct ledger *l, const struct key_entry *entry)
{
    return (entry->roles & ROLE_OPERATOR) != 0 && ledger_get_key(l, entry->key) == NULL;
}

static size_t count_new(const struct keyring *file, const struct ledger *l)
{
    size_t n = 0;

    for (size_t i = 0; i < file->n && n < FILE_OPERATORS; i++)
        n += is_new_operator(l, &file->entries[i]);
    return n;
}

size_t file_operators_write(const struct keyring *file, const struct ledger *l, struct buf *out)
{
    size_t n = count_new(file, l), left = n;
    char line[LINE_LIMIT + 1];

    if (n == 0)
        return 0;
    buf_put_u16(out, (uint16_t)n);
    for (size_t i = 0; left > 0; i++) {
        if (!is_new_operator(l, &file->entries[i]))
            continue;
        key_entry_format(&file->entries[i], line, sizeof line);
        buf_put_str(out, line);
        left--;
    }
    return n;
}

bool file_operators_read(const void *data, size_t len, void (*f)(void *arg, const struct key_entry *entry),
                         void *arg)
{
    struct key_entry entry;
    struct cur c;
    size_t n;

    cur_init(&c, data, len);
    n = cur_u16(&c);
    for (size_t i = 0; i < n && n <= FILE_OPERATORS; i++) {
        const char *line = cur_str_required(&c, LINE_LIMIT);

        if (c.bad || key_entry_parse(line, &entry, NULL) != TX_OK || (entry.roles & ROLE_OPERATOR) == 0)
            return false;
        f(arg, &entry);
    }
    return n <= FILE_OPERATORS && cur_done(&c);
}
