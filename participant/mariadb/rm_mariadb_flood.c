/* rm_mariadb_flood: notices rows that are too large, or too many at once; see rm_mariadb_impl.h.
 *
 * The client library reads a whole row into its buffer before it hands it out, and keeps that buffer until the
 * connection is closed. It doesn't let the buffer grow beyond a limit that it was given, but closes the
 * connection then. Its error code for that differs between versions, but the state of its buffer doesn't.
 */
#include "libtx/shared/util/memory.h"
#include "participant/mariadb/rm_mariadb_impl.h"

enum {
    MARIA_ROW_MAX_BYTES = ROWS_LIMIT + (1 << 20), /* bytes that the library may read for a row */
    MARIA_ROW_LARGE = 1 << 20,
    NET_FULL = 1, /* the value of NET.error if the buffer can't grow; 2: the connection has failed */
};

void rm_mariadb_flood_limit(MYSQL *my)
{
    mysql_options(my, MYSQL_OPT_MAX_ALLOWED_PACKET, &(size_t){MARIA_ROW_MAX_BYTES});
}

bool rm_mariadb_flood_row_too_large(const struct maria_conn *c)
{
    return c->my->net.error == NET_FULL;
}

bool rm_mariadb_flood_has_large_buffer(const struct maria_conn *c)
{
    return c->my->net.max_packet > MARIA_ROW_LARGE;
}

bool rm_mariadb_flood_fills_memory(struct maria_conn *c, size_t bytes)
{
    if (bytes <= MARIA_ROW_LARGE)
        return false;
    memory_note_large();
    return !rm_conn_claim_memory(&c->base, memory_large_blocks(), true);
}
