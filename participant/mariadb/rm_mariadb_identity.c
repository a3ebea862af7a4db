/* rm_mariadb_identity: says which server a resource is, for applications that enlist their own connections; see
 * rm_mariadb_impl.h. */

#include "libtx/shared/db/identity.h"
#include "participant/mariadb/rm_mariadb_impl.h"

static bool maria_identify_answer(const struct maria_conn *c, const struct maria_reply *reply, rm_text_cb done,
                                  void *arg)
{
    const char *columns[MARIADB_LOCATION_COLUMNS];
    char text[MARIADB_IDENTITY_SIZE];

    (void)c;
    if (!rm_mariadb_all_done(reply, 1))
        return false;
    for (unsigned k = 0; k < MARIADB_LOCATION_COLUMNS; k++)
        columns[k] = rm_mariadb_value(reply, 0, k);
    identity_format_mariadb(columns, text);
    done(arg, text, NULL);
    return true;
}

void rm_mariadb_identify(struct rm *rm, rm_text_cb done, void *arg)
{
    static const struct maria_question question = {
        .n_sql = 1, .sql = {"SELECT " MARIADB_LOCATION}, .answer = maria_identify_answer};

    rm_mariadb_ask(rm, &question, done, arg);
}
