/* encoding: SQL that reads texts which others have written, such as statements and names, in any encoding.
 *
 * The server fails a whole query if it cannot convert one character of the result. That happens with invalid
 * bytes in SQL_ASCII, with characters that Unicode lacks, and with names from a database of another encoding.
 * So a query that reports such texts asks for the stored bytes, and the agent shows `?` for those that are
 * not UTF-8. */
#ifndef ASSENT_PARTICIPANT_POSTGRESQL_ENCODING_H
#define ASSENT_PARTICIPANT_POSTGRESQL_ENCODING_H

/* SQL: turns the server's conversion off until the transaction ends. */
#define PG_STORED_BYTES "SET LOCAL client_encoding = SQL_ASCII; "

/* SQL: the column `gid` in ASCII, with other bytes as octal escapes. It fails for some gids of other databases.
 */
#define PG_ESCAPED_GID "pg_catalog.encode(pg_catalog.convert_to(gid, 'SQL_ASCII'), 'escape')"
/* SQL that needs PG_OWN_NAMES: the same for a name from any database, whatever its encoding. */
#define PG_ESCAPED(name) "encode(replace(" name "::text, chr(92), repeat(chr(92), 2))::bytea, 'escape')"

#endif
