/*
 * fuzz_txadmin: fuzzes how txadmin's verbs handle the answers of two nodes (commands.h). fuzz_net.h provides
 * the network and the clock.
 *
 * Input: the verb, its options, and the answer to each request.
 * Checks: requests are well-formed, and txadmin ends with one of its defined exit codes.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/txadmin/commands/commands.h"
#include "coordinator/txadmin/credentials.h"
#include "coordinator/txadmin/doctor/doctor.h"
#include "tests/fuzz/fuzz_net.h"
#include "tests/fuzz/fuzz_wire.h"
#include "tests/fuzz/targets.h"

static char nodes[] = "tcp://127.0.0.1:7401,tcp://127.0.0.1:7402";

static const struct command {
    enum exit_status (*run)(const struct arguments *a);
    int n;
    const char *operands[OPERAND_LIMIT];
} commands[] = {
    {cmd_status, 0, {NULL}},
    {cmd_transactions, 0, {NULL}},
    {cmd_show, 1, {"0000000000000007-2-1-0000000000000005"}},
    {cmd_resources, 0, {NULL}},
    {cmd_resource, 2, {"test", "a"}},
    {cmd_resource, 4, {"add", "a", "postgresql", "host=h"}},
    {cmd_sessions, 0, {NULL}},
    {cmd_resolve, 2, {"0000000000000007-2-1-0000000000000005", "commit"}},
    {cmd_forget, 1, {"0000000000000007-2-1-0000000000000005"}},
    {cmd_doctor, 0, {NULL}},
    {cmd_node, 1, {"list"}},
    {cmd_node, 2, {"remove", "3"}},
    {cmd_key, 1, {"list"}},
    {cmd_show, 1, {"order-7"}},
    {cmd_history, 0, {NULL}},
    {cmd_missing, 1, {"a"}},
};

static struct cur input;

/* Builds an answer from the input. `how` selects JSON, an error or an arbitrary message. */
static void put_answer(struct buf *to, uint8_t how)
{
    size_t len = cur_u16(&input), n;
    uint8_t *bytes = fuzz_bytes(&input, &len), *message;
    char *text = fuzz_text(bytes, len);
    struct wire_message m = {WIRE_ADMIN_REPLY, .admin = {text}};

    if (how == 2)
        m = (struct wire_message){WIRE_ERROR, .error = {-(int)(len % 32), "as it is", NULL}};
    if (how == 3 && len > 0) {
        message = fuzz_wire_message(bytes[0], bytes + 1, len - 1, &n);
        buf_put_bytes(to, message, n);
        free(message);
    } else if (wire_encode(&m, to) != TX_OK) {
        buf_reset(to);
    }
    free(text);
    free(bytes);
}

static bool on_sent(void *ctx, unsigned line, uint32_t id, const void *data, size_t len)
{
    static struct wire_scratch scratch;
    uint8_t how = cur_u8(&input) % 8;
    struct wire_message m;
    struct buf out;

    (void)ctx;
    fuzz_check(wire_decode(&m, data, len, &scratch, NULL) == TX_OK && m.type == WIRE_ADMIN);
    if (how == 1 || input.p == input.end)
        return how != 1;
    buf_init(&out);
    put_answer(&out, how);
    (void)fuzz_net_deliver(line, id, NULL, out.data, out.len);
    buf_release(&out);
    return true;
}

static void on_sleeps(void *ctx, uint64_t ms)
{
    (void)ctx;
    fuzz_net_pass(ms);
}

static enum exit_status run_silently(const struct command *command, const struct arguments *a)
{
    FILE *out = stdout, *err = stderr, *nothing = fopen("/dev/null", "w");
    enum exit_status status;

    fuzz_check(nothing != NULL);
    stdout = stderr = nothing;
    status = command->run(a);
    stdout = out;
    stderr = err;
    fclose(nothing);
    return status;
}

void fuzz_txadmin_run(const uint8_t *data, size_t len)
{
    static const struct fuzz_net_ops net = {.sent = on_sent, .sleeps = on_sleeps};
    const struct command *command;
    struct arguments a = {
        .coordinators = nodes, .timeout_ms = 3000, .insecure = true, .yes = true, .limit = 100};
    enum exit_status status;
    uint8_t flags;

    cur_init(&input, data, len);
    command = &commands[cur_u8(&input) % (sizeof commands / sizeof *commands)];
    flags = cur_u8(&input);
    a.json = (flags & 1) != 0;
    a.all = (flags & 2) != 0;
    a.in_doubt = (flags & 4) != 0;
    a.force = (flags & 8) != 0;
    a.n_operands = command->n;
    memcpy(a.operands, command->operands, sizeof a.operands);
    fuzz_net_begin(&net);
    status = run_silently(command, &a);
    fuzz_check(status >= EXIT_DONE && status <= EXIT_DENIED);
    credentials_close();
    fuzz_net_end();
}

/* seeds */

void fuzz_txadmin_seed(struct fuzz_sink *to)
{
    static const char *const answers[] = {
        "{\"ok\":true,\"node\":1,\"role\":\"leader\",\"uptime_ms\":1e300,\"in_flight\":3,\"warning\":\"w\"}",
        "{\"ok\":true,\"transactions\":[{\"id\":\"i\",\"age_ms\":-1e300,\"branches\":[{\"branch\":1}]}],"
        "\"total\":1}",
        "{\"ok\":true,\"transaction\":{\"id\":\"i\",\"age_ms\":90061000,\"branches\":[{\"branch\":1,\"prepared_"
        "ms\":5,"
        "\"inspection\":{\"prepared\":true,\"locks\":[{\"mode\":\"m\"}],\"blocked\":[{\"pid\":7}]}}]}}",
        "{\"ok\":true,\"resources\":[{\"name\":\"a\",\"up\":true,\"oldest_ms\":7,\"agents\":1}],\"total\":1}",
        "{\"ok\":true,\"agents\":[{\"agent\":\"bank\",\"tested\":{\"checks\":[{\"check\":\"c\",\"ok\":true}]}}]"
        "}",
        "{\"ok\":true,\"note\":\"n\"}",
        "{\"ok\":true,\"sessions\":[{\"session\":1,\"idle_ms\":5}],\"total\":2,\"truncated\":true,\"next\":"
        "\"1\"}",
        "{\"ok\":true,\"stands\":\"commit\",\"verdict\":\"commit\"}",
        "{\"ok\":false,\"code\":-3,\"error\":\"no\"}",
        "{\"ok\":true,\"errors\":1,\"subjects\":[{\"subject\":\"s\",\"findings\":[{\"level\":\"error\","
        "\"check\":\"c\","
        "\"text\":\"t\",\"remedy\":\"r\"}]}]}",
        "{\"ok\":true,\"nodes\":[{\"node\":1,\"address\":\"a\",\"alive\":true,\"last_index\":7}]}",
        "{\"ok\":true,\"node\":3,\"warning\":\"w\"}",
        "{\"ok\":true,\"keys\":[{\"key\":\"k\",\"name\":\"n\",\"roles\":[\"client\"]}]}",
    };
    struct buf b;

    for (size_t i = 0; i < sizeof answers / sizeof *answers; i++) {
        buf_init(&b);
        buf_put_u8(&b, (uint8_t)i);
        buf_put_u8(&b, 0);
        for (int times = 0; times < 2; times++) {
            buf_put_u8(&b, 0);
            buf_put_u16(&b, (uint16_t)strlen(answers[i]));
            buf_put_bytes(&b, answers[i], strlen(answers[i]));
        }
        buf_put_u8(&b, 1);
        fuzz_put_buf(to, &b);
    }
}
