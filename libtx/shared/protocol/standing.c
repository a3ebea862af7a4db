/* standing: compares servers, and explains the leader's verdicts on them; see standing.h. */
#include "libtx/shared/protocol/standing.h"

#include <sodium.h>
#include <string.h>

/* The result is never 0. Positions store it, so it must be the same in every release and on every machine. */
static uint64_t server_id_hash(const char *text)
{
    unsigned char hash[crypto_generichash_BYTES_MIN];
    uint64_t number = 0;

    (void)crypto_generichash(hash, sizeof hash, (const unsigned char *)text, strlen(text), NULL, 0);
    for (size_t i = 0; i < sizeof number; i++)
        number = number << 8 | hash[i];
    return number | 1;
}

struct server_id server_id_make(const char *run, const char *database)
{
    return (struct server_id){server_id_hash(run), database != NULL ? server_id_hash(database) : 0};
}

bool server_id_databases_differ(uint64_t a, uint64_t b)
{
    return a != 0 && b != 0 && a != b;
}

bool server_id_is_same(struct server_id a, struct server_id b)
{
    return a.run == b.run && !server_id_databases_differ(a.database, b.database);
}

bool standing_may_finish(enum standing standing)
{
    return standing == STANDING_PRIMARY || standing == STANDING_BEHIND;
}

static const struct {
    const char *name, *refusal;
} standings[] = {
    [STANDING_UNCHECKED] = {"unchecked", "the agent has connected anew, and no coordinator has checked its "
                                         "server yet; see txadmin doctor"},
    [STANDING_PRIMARY] = {"primary", NULL},
    [STANDING_BEHIND] =
        {"behind", "its server was replaced or lacks commits, so the agent begins no branch there; see txadmin "
                   "doctor"},
    [STANDING_OTHER] = {"other", "the agent is connected to the wrong server or database; see txadmin doctor"},
};

const char *standing_refusal(enum standing standing)
{
    return standings[standing].refusal;
}

const char *standing_name(enum standing standing)
{
    return standings[standing].name;
}
