/*
 * fuzz_wire: fuzzes the messages between clients, agents, txadmin and coordinators (wire.h).
 *
 * Input: a message's type and body. The target adds the header, so that the corpus survives a new version. With
 * type 0, the input is a whole message.
 * Checks: a decoded message survives a round trip.
 */
#include <stdlib.h>
#include <string.h>

#include "libtx/libtx_step.h"
#include "libtx/shared/protocol/wire_batch.h"
#include "libtx/txn/remote/rows.h"
#include "tests/fuzz/fuzz_wire.h"
#include "tests/fuzz/targets.h"

enum { HEADER = 4 };

uint8_t *fuzz_wire_message(uint8_t type, const uint8_t *body, size_t len, size_t *total)
{
    const uint8_t header[HEADER] = {'A', WIRE_VERSION, type, 0};
    size_t skip = type == 0 ? 0 : HEADER;
    uint8_t *message = malloc(skip + len + 1);

    fuzz_check(message != NULL);
    memcpy(message, header, skip);
    if (len > 0)
        memcpy(message + skip, body, len);
    *total = skip + len;
    return message;
}

/* Reads the rows through the accessors that an application would use. */
static void read_rows(const struct wire_rows *rows)
{
    struct channel_message none = {.data = NULL};
    struct txn_rows *taken = rows_take(rows, &none);

    fuzz_check(taken != NULL);
    fuzz_check(txn_rows_count(taken) >= 0 && txn_rows_columns(taken) >= 0 && txn_rows_affected(taken) >= 0);
    for (int c = 0; c < txn_rows_columns(taken); c++) {
        fuzz_check(strlen(txn_rows_name(taken, c)) <= ROWS_LIMIT);
        for (int r = 0; r < txn_rows_count(taken); r++)
            (void)strlen(txn_rows_value(taken, r, c) != NULL ? txn_rows_value(taken, r, c) : "");
    }
    free(taken);
}

/* Checks that encoding, decoding and encoding again gives the same bytes. */
static void goes_round(const struct wire_message *m)
{
    static struct wire_scratch scratch;
    struct wire_message again;
    struct buf first, second;

    buf_init(&first);
    buf_init(&second);
    fuzz_check(wire_encode(m, &first) == TX_OK);
    fuzz_check(wire_decode(&again, first.data, first.len, &scratch, NULL) == TX_OK && again.type == m->type);
    fuzz_check(wire_encode(&again, &second) == TX_OK);
    fuzz_check(first.len == second.len && memcmp(first.data, second.data, first.len) == 0);
    buf_release(&first);
    buf_release(&second);
}

/* Checks that all parts lie within the message and do not overlap. */
static void read_many(const uint8_t *message, size_t len)
{
    const uint8_t *end = message + len, *last = message;
    struct wire_batch_item chunk;
    struct wire_batch_reader many;

    wire_batch_open(&many, message, len);
    while (wire_batch_next(&many, &chunk) == 1) {
        const uint8_t *at = chunk.data;

        fuzz_check(chunk.number != 0 && at > last && chunk.len <= (size_t)(end - at));
        last = at + chunk.len - 1;
    }
}

void fuzz_wire_run(const uint8_t *data, size_t len)
{
    static struct wire_scratch scratch;
    struct tx_error e = {0};
    struct wire_message m;
    uint8_t *message, *exact;
    struct cur c;
    size_t n;

    if (len == 0)
        return;
    message = fuzz_wire_message(data[0], data + 1, len - 1, &n);
    cur_init(&c, message, n);
    exact = fuzz_bytes(&c, &n);
    free(message);
    if (wire_batch_is(exact, n))
        read_many(exact, n);
    if (wire_decode(&m, exact, n, &scratch, &e) == TX_OK) {
        goes_round(&m);
        if (m.type == WIRE_ROWS)
            read_rows(&m.rows);
    } else {
        fuzz_check(e.code == TX_EPROTO && *e.msg != '\0');
    }
    free(exact);
}

void fuzz_wire_put_body(struct buf *to, const struct wire_message *m)
{
    struct buf b;

    buf_init(&b);
    fuzz_check(wire_encode(m, &b) == TX_OK);
    buf_put_u8(to, (uint8_t)m->type);
    buf_put_bytes(to, b.data + HEADER, b.len - HEADER);
    buf_release(&b);
}

void fuzz_wire_seed(struct fuzz_sink *to)
{
    static const uint8_t key[2 * KEY_SIZE] = {1};
    static const struct txid id = {7, 1, 2, 9};
    static const struct range range = {1, 9};
    static const char *const addresses[] = {"tcp://10.0.0.1:7401", "ipc:///run/assent"};
    static const uint8_t cells[] = {2, 0, 0, 0, 'n', 0, 2, 0, 0, 0, '7', 0, 0, 0, 0, 0};
    static const struct wire_nodes nodes = {2, addresses, 2, key};
    static const struct finished_branch finished = {1, 1};
    static const struct wire_acks acks = {1, 1, &range, &range, 1, &finished};
    static const struct branch_ref branches[] = {
        {1, BRANCH_DIRECT, "a", "xid=7", NULL, NULL, RANK_WRITER, NULL, NULL},
        {2, BRANCH_REMOTE, "b", NULL, "tcp://h:1", NULL, RANK_WRITER, NULL, NULL},
        {JOINED_FIRST, BRANCH_REMOTE, "b", NULL, "tcp://h:1", NULL, RANK_WRITER, "stock", "shop"}};
    static const struct wire_resource resources[] = {
        {.name = "a", .kind = "postgresql", .up = 1, .in_doubt = 2},
        {.name = "b", .by_registry = 1, .error = "down"}};
    static const struct wire_report reports[] = {{REPORT_PREPARED, {7, 1, 2, 9}, 1, "a", 0, "xid=5", NULL, {0}},
                                                 {REPORT_ANSWER, {0, 0, 9, 0}, 0, "a", 0, NULL, "{}", {0}}};
    static const struct wire_task items[] = {
        {TASK_COMMIT, {7, 1, 2, 9}, 1, BRANCH_REMOTE, "a", "xid=5", NULL, NULL, "order 1", 77, false},
        {TASK_PREPARE, {7, 1, 2, 9}, 1, BRANCH_REMOTE, "a", NULL, NULL, "shop", NULL, 0, true},
        {TASK_INSPECT, {0, 0, 9, 0}, 0, BRANCH_DIRECT, "a", NULL, "{}", NULL, NULL, 0, false}};
    static const struct wire_definition definition = {"a", 7, "postgresql", "host=h"};
    static const struct wire_standing standing = {77, STANDING_PRIMARY};
    static const struct wire_client_key client = {key, "shop", "bank_a"};
    static const struct wire_label label = {2, "order 1"};
    const struct wire_message samples[] = {
        {WIRE_OPEN_SESSION, .open_session = {5, 30000, 60000, "shop", 0}},
        {WIRE_SESSION, .session = {7, 1, nodes, {1000, 200, {NULL, 0}}, {3, 1700000000000}}},
        {WIRE_DECIDE, .decide = {id, VERDICT_COMMIT, WAIT_COMPLETED, 1, 3, branches, acks, "order 1"}},
        {WIRE_DECIDED, .decided = {VERDICT_ABORT, 1, HEURISTIC_HAZARD, "refused", 1, .cause = {0}}},
        {WIRE_HEARTBEAT, .heartbeat = {1, 5, acks, 1, &label, {NULL, 0}}},
        {WIRE_HEARTBEAT_OK, .heartbeat_ok = {nodes, {1000, 200, {NULL, 0}}, {3, 1700000000000}}},
        {WIRE_CLOSE_SESSION, .heartbeat = {1, 5, acks, 1, &label, {NULL, 0}}},
        {.type = WIRE_CLOSED},
        {WIRE_OUTCOME, .outcome = {id}},
        {WIRE_OUTCOME_IS, .outcome_is = {TX_OUTCOME_COMMITTED}},
        {WIRE_LOCATE, .locate = {.resource = "a"}},
        {WIRE_LOCATED, .located = {.n_agents = 1, .agents = &(struct wire_located_agent){"tcp://h:1", key, 1}}},
        {WIRE_PULL, .pull = {1, 2, "agent", "tcp://h:1", 2, resources, 2, reports, 3}},
        {WIRE_WORK, .work = {7, 2, 1, 2, items, 1, &definition, nodes, 4, 1, &client, .n_standings = 1,
                             .standings = &standing}},
        {WIRE_ADMIN, .admin = {"{\"verb\":\"status\"}"}},
        {WIRE_ADMIN_REPLY, .admin = {"{}"}},
        {WIRE_EXEC, .exec = {id, 1, 1, 60000, 0, "a", "SELECT $1", 1, cells, 6, "order 1",
                             (const uint8_t[]){TXN_NUMBER}, true, true}},
        {WIRE_ROWS,
         .rows = {TX_OK, NULL, 1, 2, 1, cells, sizeof cells, 7, NULL, false, .wrote = TXN_WROTE_NOTHING}},
        {WIRE_ROWS, .rows = {.code = TX_ESTATEMENT, .text = "division by zero"}},
        {WIRE_FINISH, .finish = {FINISH_ONE_PHASE, id, 1, "a", "xid=7"}},
        {WIRE_FINISHED, .finished = {TX_EINDOUBT, "lost", "xid=7"}},
        {WIRE_PAUSE, .pause = {5, 0, 1, (const char *const[]){"a"}}},
        {WIRE_PAUSED, .paused = {TX_ETIMEOUT, "late", 3}},
        {WIRE_LOCK, .lock = {id, {LOCK_ACQUIRE, 1, 1, 1, 2, "a"}}},
        {WIRE_LOCKED, .locked = {LOCK_BROKEN, 3, "a"}},
        {WIRE_DELEGATION,
         .delegation = {DELEGATION_OP_LOOK_UP, {1, 2, 3, 4}, 1, "a", "7/1 a", 5, 6, 7, 8, "9", "10", 1}},
        {WIRE_JOIN, .join = {id, "a context", "shop,till"}},
        {WIRE_JOINED, .joined = {.first_branch = JOINED_FIRST, .left_ms = 60000, .owner = "stock"}},
        {WIRE_JOINED, .joined = {.code = TX_EREFUSED, .text = "a duplicate"}},
        {WIRE_VOTING, .voting = {id, id, 0, NULL}},
        {WIRE_RESOLVED, .outcome = {id}},
        {WIRE_ERROR, .error = {TX_ENOTLEADER, "ask the leader", "tcp://h:1"}},
    };
    struct buf b;

    for (size_t i = 0; i < sizeof samples / sizeof *samples; i++) {
        buf_init(&b);
        fuzz_wire_put_body(&b, &samples[i]);
        fuzz_put_buf(to, &b);
    }
}
