/* answers: reads the leader's questions as question_write() prints them, because the jar has no JSON library.
 */
#include "libtx/xa/answers.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/protocol/wire.h"

/* Returns the value of the question's first member if that has this name, and else NULL. */
static const char *find_subject(const char *question, const char *name)
{
    char start[32];
    size_t n = (size_t)snprintf(start, sizeof start, "{\"%s\":\"", name);

    return strncmp(question, start, n) == 0 ? question + n : NULL;
}

static bool asks(const char *question, const char *name)
{
    return find_subject(question, name) != NULL;
}

static bool asks_about_txn(const char *question, const char *name, struct txid *id)
{
    const char *subject = find_subject(question, name);
    char text[TXID_TEXT_SIZE];

    if (subject == NULL)
        return false;
    snprintf(text, sizeof text, "%.*s", (int)strcspn(subject, "\""), subject);
    return txid_parse(text, id);
}

/* `member` includes its quotes and the colon. */
static unsigned read_number(const char *question, const char *member)
{
    const char *at = strstr(question, member);

    return at != NULL ? (unsigned)strtoul(at + strlen(member), NULL, 10) : 0;
}

bool xa_question_is_scan(const char *question)
{
    return asks(question, "scan");
}

static void append(char *out, const char *format, ...) __attribute__((format(printf, 2, 3)));
static void append(char *out, const char *format, ...)
{
    size_t n = strlen(out);
    va_list args;

    va_start(args, format);
    vsnprintf(out + n, XA_ANSWER_SIZE - n, format, args);
    va_end(args);
}

static void answer_drain(const struct xa_scan *s, bool is_current, const char *question, char *out)
{
    bool is_done = read_number(question, "\"state\":") == DRAIN_DONE;

    append(out, "\"held\":0,\"released\":%s", is_done ? "true" : "false");
    if (s->is_up && is_current)
        append(out, ",\"listed\":%u", HASH_COUNT(s->listed));
}

static void answer_test(const struct xa_scan *s, char *out)
{
    append(out, "\"checks\":[{\"check\":\"recover\",");
    if (s->is_up)
        append(out, "\"ok\":true,\"text\":\"the broker lists its prepared branches\"}]");
    else
        append(out,
               "\"ok\":false,\"text\":\"%s\",\"remedy\":\"check the broker, and the address and login of the "
               "application's connection factory\"}]",
               s->error);
}

static void answer_recall(const struct xa_scan *s, const struct txid *id, char *out)
{
    const char *comma = "";

    append(out, "\"begun\":[],\"prepared\":[");
    for (unsigned branch = 1; branch <= BRANCH_LIMIT; branch++) {
        if (xa_scan_find(s, id, branch) == NULL)
            continue;
        append(out, "%s%u", comma, branch);
        comma = ",";
    }
    append(out, "]");
}

void xa_answer(const struct xa_scan *s, bool is_current, const char *resource, const char *question,
               char out[XA_ANSWER_SIZE])
{
    const char *q = question != NULL ? question : "";
    struct txid id;

    snprintf(out, XA_ANSWER_SIZE, "{\"resource\":\"%s\",", resource);
    if (asks(q, "drain"))
        answer_drain(s, is_current, q, out);
    else if (asks(q, "test"))
        answer_test(s, out);
    else if (!s->is_up)
        append(out, "\"error\":\"%s\"", s->error);
    else if (question == NULL || asks(q, "diagnose"))
        append(out, "\"findings\":[],\"identity\":\"%s\"", s->identity);
    else if (asks(q, "identify")) /* without any identity, clients would keep asking */
        append(out, "\"identity\":\"%s\"", *s->identity != '\0' ? s->identity : "unnamed");
    else if (!is_current)
        append(out, "\"error\":\"the broker is too slow to answer now; try again later\"");
    else if (asks_about_txn(q, "inspect", &id))
        append(out, "\"prepared\":%s",
               xa_scan_find(s, &id, read_number(q, "\"branch\":")) != NULL ? "true" : "false");
    else if (asks_about_txn(q, "trace", &id))
        answer_recall(s, &id, out);
    else
        append(out, "\"error\":\"%s\"", TEXT_UNKNOWN_QUESTION);
    append(out, "}");
}
