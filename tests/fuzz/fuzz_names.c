/*
 * fuzz_names: fuzzes the short texts that come from resources, applications and directories: gids, rows of XA
 * RECOVER, transaction contexts, evidence, receipts, timeline histories, backend identities and log file names.
 *
 * Input: a text, or the bytes of an xid.
 * Checks: a parsed name formats to the same text. Evidence that names no receipt is not looked up as one. A
 * fork comes from its timeline's line of the history. The log ignores files with foreign names.
 */
#include <stdlib.h>
#include <string.h>

#include "coordinator/wal/data_dir.h"
#include "coordinator/wal/segments.h"
#include "libtx/shared/db/mariadb.h"
#include "libtx/shared/db/postgresql.h"
#include "libtx/shared/protocol/txid.h"
#include "participant/postgresql/driver.h"
#include "tests/fuzz/fuzz_names.h"
#include "tests/fuzz/targets.h"

static void try_ids(const char *text)
{
    char again[GID_SIZE], name[TXID_TEXT_SIZE];
    unsigned branch;
    struct txid id;

    if (txid_parse(text, &id)) {
        txid_format(&id, name);
        fuzz_check(strcmp(name, text) == 0 && id.group != 0 && id.session != 0 && id.sequence != 0);
    }
    if (gid_parse(text, &id, &branch)) {
        gid_format(&id, branch, again);
        fuzz_check(strcmp(again, text) == 0 && branch >= 1 && branch <= UINT16_MAX);
    }
}

static void try_context(const char *text)
{
    char again[TXN_CONTEXT_SIZE];
    struct context c;

    if (!context_parse(text, &c))
        return;
    context_format(&c, again);
    fuzz_check(strcmp(again, text) == 0 && c.branch != 0 && c.number != 0);
}

static void try_proofs(const char *text)
{
    char again[EVIDENCE_LIMIT + 1], xid[PG_XID_SIZE], epoch[PG_EPOCH_SIZE];
    struct pg_xid_info p;

    if (pg_xid_info_parse(text, &p)) {
        pg_xid_info_format(&p, again);
        fuzz_check(strcmp(again, text) == 0);
    }
    if (rm_pg_evidence_parse_one_phase(text, xid, epoch))
        fuzz_check(strlen(xid) < PG_XID_SIZE && strlen(epoch) < PG_EPOCH_SIZE && *xid != '\0');
    if (pg_lsn_parse(text) != 0)
        fuzz_check(strlen(text) <= 17 && strspn(text, "0123456789ABCDEF/") == strlen(text));
    (void)pg_timeline_parse(text);
}

static void try_backend(const char *text)
{
    char again[PG_BACKEND_SIZE];
    struct pg_backend b;

    if (!pg_backend_parse(text, &b))
        return;
    pg_backend_format(&b, again);
    fuzz_check(strcmp(again, text) == 0 && b.pid > 0 && b.start > 0);
}

static void try_history(const char *text)
{
    uint32_t timeline = (uint32_t)strtoul(text, NULL, 10);
    uint64_t fork = 0;

    if (rm_pg_history_fork(text, timeline, &fork))
        fuzz_check(strchr(text, '/') != NULL);
    fuzz_check(!rm_pg_history_fork("", timeline, &fork));
}

static void try_file(const char *name)
{
    const char *path;
    struct wal_dir d;
    uint64_t *numbers;
    char again[WAL_DIR_NAME_SIZE];
    size_t n;

    if (strncmp(name, WAL_SEGMENT_PREFIX, strlen(WAL_SEGMENT_PREFIX)) != 0 || strlen(name) > 64 ||
        strchr(name, '/') != NULL)
        return;
    path = fuzz_directory();
    fuzz_directory_put(path, name, "", 0);
    fuzz_check(wal_dir_open(&d, path, NULL) == TX_OK);
    fuzz_check(wal_dir_list(&d, WAL_SEGMENT_PREFIX, &numbers, &n, NULL) == TX_OK && n <= 1);
    if (n == 1) {
        wal_dir_name(again, WAL_SEGMENT_PREFIX, numbers[0]);
        fuzz_check(strcmp(again, name) == 0);
    }
    free(numbers);
    wal_dir_close(&d);
}

/* Parses the input as a row of XA RECOVER: format id, two lengths and the data. */
static void try_row(const uint8_t *data, size_t len)
{
    struct txid id;
    unsigned branch;

    if (len >= 3 &&
        xa_xid_parse(data[0] == 0 ? XA_FORMAT_ID : data[0], data[1], data[2], data + 3, len - 3, &id, &branch))
        fuzz_check(data[1] == XA_GTRID_SIZE && data[2] == XA_BQUAL_SIZE && len == 3 + XA_KEY_SIZE);
}

static void try_xid(const uint8_t *data, size_t len)
{
    unsigned branch, other_branch;
    struct txid id, other;
    char key[XA_KEY_SQL_SIZE], same[XA_KEY_SQL_SIZE];

    if (!xa_xid_parse_key(data, len, &id, &branch))
        return;
    fuzz_check(xa_xid_parse(XA_FORMAT_ID, XA_GTRID_SIZE, XA_BQUAL_SIZE, data, len, &other, &other_branch));
    xa_xid_key(&id, branch, key);
    xa_xid_key(&other, other_branch, same);
    fuzz_check(strcmp(key, same) == 0);
    for (size_t i = 0; i < len; i++) {
        static const char digits[] = "0123456789abcdef";

        fuzz_check(key[2 + 2 * i] == digits[data[i] >> 4] && key[3 + 2 * i] == digits[data[i] & 15]);
    }
}

void fuzz_names_run(const uint8_t *data, size_t len)
{
    char *text = fuzz_text(data, len);

    try_ids(text);
    try_context(text);
    try_proofs(text);
    try_backend(text);
    fuzz_names_receipt(text);
    try_history(text);
    try_file(text);
    try_xid(data, len);
    try_row(data, len);
    free(text);
}

void fuzz_names_seed(struct fuzz_sink *to)
{
    static const struct txid id = {0x0102030405060708, 12, 345, 0xfedcba9876543210};
    const struct context context = {id, 2, 3, 60000, "bank_a"};
    uint8_t key[XA_KEY_SIZE] = {[7] = 1, [15] = 2, [23] = 3, [31] = 4, [33] = 5};
    uint8_t row[3 + XA_KEY_SIZE] = {0, XA_GTRID_SIZE, XA_BQUAL_SIZE};
    char text[TXN_CONTEXT_SIZE];

    txid_format(&id, text);
    fuzz_put_text(to, text);
    gid_format(&id, 7, text);
    fuzz_put_text(to, text);
    context_format(&context, text);
    fuzz_put_text(to, text);
    fuzz_put(to, key, sizeof key);
    memcpy(row + 3, key, sizeof key);
    fuzz_put(to, row, sizeof row);
    fuzz_put_text(to, "receipt=0123456789abcdef at=1700000000");
    fuzz_put_text(to, "receipt=abc at=1700000000");
    fuzz_put_text(to, "1\t0/3000000\tno recovery target specified\n2\t0/5000148\tbefore\n");
    fuzz_put_text(to, WAL_SEGMENT_PREFIX "00000042");
    fuzz_put_text(to, WAL_SEGMENT_PREFIX "042");
    fuzz_put_text(to, "xid=747 sys=7710375513606715811 tli=3 lsn=0/16B3748");
    fuzz_put_text(to, "xid=747 sys=-77 tli=4294967295");
    fuzz_put_text(to, "xid=747 epoch=1700000000.5/0000000A");
    fuzz_put_text(to, "pid=4711 start=1763675418123456");
    fuzz_put_text(to, "1A/FFFFFFFF");
    fuzz_put_text(to, "0000000A000000010000007F");
}
