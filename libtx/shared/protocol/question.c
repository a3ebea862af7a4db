/* question: writes and reads the JSON of the leader's questions and of the agents' answers. */
#include "libtx/shared/protocol/question.h"

#include <string.h>

#include "libtx/shared/util/invariant.h"
#include "libtx/shared/util/json.h"
#include "libtx/shared/util/memory.h"

#define QUESTION_WHAT "a question to an agent"

/* Members */

static void put_text(cJSON *o, const char *name, const char *text)
{
    if (cJSON_AddStringToObject(o, name, text) == NULL)
        memory_exhausted(QUESTION_WHAT);
}

static void put_number(cJSON *o, const char *name, uint64_t v)
{
    json_add_number(o, name, v);
    if (json_number(json_member(o, name), ~v) != v)
        memory_exhausted(QUESTION_WHAT);
}

static void put_bool(cJSON *o, const char *name, bool v)
{
    if (cJSON_AddBoolToObject(o, name, v) == NULL)
        memory_exhausted(QUESTION_WHAT);
}

static void put_txid(cJSON *o, const char *name, const struct txid *id)
{
    char text[TXID_TEXT_SIZE];

    txid_format(id, text);
    put_text(o, name, text);
}

static uint64_t get_number(const cJSON *o, const char *name)
{
    return json_number(json_member(o, name), 0);
}

/* Returns 0 if the number is missing or too large. */
static uint16_t get_branch(const cJSON *o)
{
    uint64_t branch = get_number(o, "branch");

    return branch <= UINT16_MAX ? (uint16_t)branch : 0;
}

/* Questions. `name` is the member that only this kind of question has. A reader returns NULL, or the error. */

static void write_resource(cJSON *o, const char *name, const struct agent_question *q)
{
    put_text(o, name, q->resource);
}

static const char *read_resource(const cJSON *o, const char *name, struct agent_question *q)
{
    q->resource = json_string(o, name);
    return NULL;
}

static void write_scan(cJSON *o, const char *name, const struct agent_question *q)
{
    put_text(o, name, q->resource);
    if (q->repeats_resource)
        put_text(o, "resource", q->resource);
}

static void write_branch(cJSON *o, const char *name, const struct agent_question *q)
{
    put_txid(o, name, &q->id);
    put_number(o, "branch", q->branch);
    put_text(o, "resource", q->resource);
}

static const char *read_branch(const cJSON *o, const char *name, struct agent_question *q)
{
    q->branch = get_branch(o);
    q->resource = json_string(o, "resource");
    return txid_parse(json_text(o, name), &q->id) && q->branch != 0 ? NULL
                                                                    : "not a transaction and branch number";
}

static void write_recall(cJSON *o, const char *name, const struct agent_question *q)
{
    put_txid(o, name, &q->id);
    put_text(o, "resource", q->resource);
}

static const char *read_recall(const cJSON *o, const char *name, struct agent_question *q)
{
    q->resource = json_string(o, "resource");
    return txid_parse(json_text(o, name), &q->id) ? NULL : "not a transaction";
}

static void write_lineage(cJSON *o, const char *name, const struct agent_question *q)
{
    put_text(o, name, q->resource);
    put_text(o, "position", q->lineage.position);
    if (q->lineage.gid != NULL) {
        put_text(o, "gid", q->lineage.gid);
        put_text(o, "proof", q->lineage.evidence);
    } else {
        put_bool(o, "reconnect", q->lineage.reconnects);
    }
    if (q->lineage.confirms)
        put_bool(o, "confirm", true);
}

static const char *read_lineage(const cJSON *o, const char *name, struct agent_question *q)
{
    q->resource = json_string(o, name);
    q->lineage.position = json_text(o, "position");
    q->lineage.gid = json_text(o, "gid");
    q->lineage.evidence = json_text(o, "proof");
    q->lineage.reconnects = json_is_true(o, "reconnect");
    q->lineage.confirms = json_is_true(o, "confirm");
    return NULL;
}

static void write_point(cJSON *o, const char *name, const struct agent_question *q)
{
    put_text(o, name, q->step);
    put_text(o, "resource", q->resource);
    put_text(o, "target", q->target);
}

/* The agent checks the step and the target. */
static const char *read_point(const cJSON *o, const char *name, struct agent_question *q)
{
    q->step = json_text(o, name);
    q->resource = json_string(o, "resource");
    q->target = json_text(o, "target");
    return NULL;
}

static void write_delegation(cJSON *o, const char *name, const struct agent_question *q)
{
    const struct wire_delegation *d = &q->delegation;

    put_text(o, name, q->resource);
    put_text(o, "target", q->target);
    put_number(o, "op", d->op);
    put_txid(o, "transaction", &d->id);
    put_number(o, "branch", d->branch);
    put_text(o, "identity", d->identity);
    put_number(o, "backend", d->backend);
    put_number(o, "stamp", d->stamp);
    put_number(o, "statement", d->statement);
    put_number(o, "age_ms", d->age_ms);
    put_text(o, "xid", d->xid);
    put_text(o, "incarnation", d->incarnation);
    put_number(o, "level", d->level);
}

static const char *read_delegation(const cJSON *o, const char *name, struct agent_question *q)
{
    struct wire_delegation *d = &q->delegation;
    uint64_t op = get_number(o, "op"), level = get_number(o, "level");

    q->resource = d->resource = json_string(o, name);
    q->target = json_text(o, "target");
    d->op = (uint8_t)op;
    d->branch = get_branch(o);
    d->identity = json_text(o, "identity");
    d->backend = get_number(o, "backend");
    d->stamp = get_number(o, "stamp");
    d->statement = get_number(o, "statement");
    d->age_ms = json_number(json_member(o, "age_ms"), UINT64_MAX);
    d->xid = json_text(o, "xid");
    d->incarnation = json_text(o, "incarnation");
    d->level = (uint8_t)level;
    if (op < DELEGATION_OP_LOOK_UP || op > DELEGATION_OP_CANCEL || d->branch == 0 ||
        level > DELEGATION_LEVEL_LIMIT || !txid_parse(json_text(o, "transaction"), &d->id))
        return "not a job";
    return NULL;
}

static void write_drain(cJSON *o, const char *name, const struct agent_question *q)
{
    put_text(o, name, q->resource);
    put_number(o, "state", q->drain);
}

static const char *read_drain(const cJSON *o, const char *name, struct agent_question *q)
{
    uint64_t state = json_number(json_member(o, "state"), UINT64_MAX);

    q->resource = json_string(o, name);
    if (state > DRAIN_DONE)
        return "not a drain state";
    q->drain = (enum drain_state)state;
    return NULL;
}

static struct witness_count get_witness_count(const cJSON *o)
{
    return (struct witness_count){get_number(o, "log"), get_number(o, "count"), get_number(o, "seal")};
}

static void write_witness(cJSON *o, const char *name, const struct agent_question *q)
{
    put_text(o, name, q->resource);
    put_number(o, "log", q->witness.log);
    put_number(o, "count", q->witness.count);
    put_number(o, "seal", q->witness.seal);
}

/* Checks the resource's name, because it becomes a part of SQL. */
static const char *read_witness(const cJSON *o, const char *name, struct agent_question *q)
{
    q->resource = json_string(o, name);
    q->witness = get_witness_count(o);
    if (!wire_name_valid(q->resource) || (q->witness.log | q->witness.count | q->witness.seal) > INT64_MAX)
        return "not a witness count";
    return NULL;
}

static void write_verify(cJSON *o, const char *name, const struct agent_question *q)
{
    put_text(o, name, q->resource);
    put_text(o, "target", q->target);
    put_number(o, "now_ms", q->verify.now_ms);
    if (!cJSON_AddItemReferenceToObject(o, "branches", (cJSON *)q->verify.branches))
        memory_exhausted(QUESTION_WHAT);
}

static const char *read_verify(const cJSON *o, const char *name, struct agent_question *q)
{
    struct asked_branch b;
    const cJSON *item;
    size_t n = 0;

    q->resource = json_string(o, name);
    q->target = json_text(o, "target");
    q->verify.now_ms = get_number(o, "now_ms");
    q->verify.branches = json_member(o, "branches");
    cJSON_ArrayForEach(item, q->verify.branches)
    {
        if (++n > VERIFY_LIMIT || !asked_branch_read(item, &b))
            return "not a list of branches";
    }
    return n > 0 ? NULL : "not a list of branches";
}

cJSON *asked_branch_write(const struct asked_branch *b)
{
    cJSON *o = cJSON_CreateObject();

    cJSON_AddStringToObject(o, "gid", b->gid);
    cJSON_AddStringToObject(o, "proof", b->evidence);
    json_add_number(o, "decided", b->decided_ms);
    json_add_number(o, "doubted", b->doubted_ms);
    cJSON_AddBoolToObject(o, "late", b->is_late);
    if (cJSON_GetArraySize(o) == 5)
        return o;
    cJSON_Delete(o);
    return NULL;
}

bool asked_branch_read(const cJSON *item, struct asked_branch *b)
{
    struct txid id;
    unsigned branch;

    *b = (struct asked_branch){json_text(item, "gid"), json_text(item, "proof"), get_number(item, "decided"),
                               get_number(item, "doubted"), json_is_true(item, "late")};
    return gid_parse(b->gid, &id, &branch) && strlen(b->evidence) <= EVIDENCE_LIMIT;
}

struct question_form {
    const char *name; /* the reader recognises the kind by this member, whose value is a string */
    void (*write)(cJSON *o, const char *name, const struct agent_question *q);
    const char *(*read)(const cJSON *o, const char *name, struct agent_question *q);
};

/* A switch without a default, so that the compiler reports a kind without a form. */
static struct question_form question_form(enum question_kind kind)
{
    switch (kind) {
    case QUESTION_BRANCH:
        return (struct question_form){"inspect", write_branch, read_branch};
    case QUESTION_RECALL:
        return (struct question_form){"trace", write_recall, read_recall};
    case QUESTION_SCAN:
        return (struct question_form){"scan", write_scan, read_resource};
    case QUESTION_DIAGNOSE:
        return (struct question_form){"diagnose", write_resource, read_resource};
    case QUESTION_IDENTIFY:
        return (struct question_form){"identify", write_resource, read_resource};
    case QUESTION_MOMENT:
        return (struct question_form){"moment", write_resource, read_resource};
    case QUESTION_LINEAGE:
        return (struct question_form){"lineage", write_lineage, read_lineage};
    case QUESTION_POINT:
        return (struct question_form){"point", write_point, read_point};
    case QUESTION_WAITS:
        return (struct question_form){"waits", write_resource, read_resource};
    case QUESTION_DELEGATION:
        return (struct question_form){"job", write_delegation, read_delegation};
    case QUESTION_TEST:
        return (struct question_form){"test", write_resource, read_resource};
    case QUESTION_DRAIN:
        return (struct question_form){"drain", write_drain, read_drain};
    case QUESTION_WITNESS:
        return (struct question_form){"witness_of", write_witness, read_witness};
    case QUESTION_VERIFY:
        return (struct question_form){"verify", write_verify, read_verify};
    case QUESTION_UNKNOWN:
        break;
    }
    return (struct question_form){0};
}

char *question_write(const struct agent_question *q)
{
    const struct question_form form = question_form(q->kind);
    cJSON *o = cJSON_CreateObject();
    char *json;

    if (INVARIANT(form.write != NULL))
        form.write(o, form.name, q);
    json = cJSON_PrintUnformatted(o);
    cJSON_Delete(o);
    if (json == NULL)
        memory_exhausted(QUESTION_WHAT);
    return json;
}

const char *question_read(const cJSON *json, struct agent_question *q)
{
    for (*q = (struct agent_question){0}; q->kind < QUESTION_UNKNOWN; q->kind++) {
        const struct question_form form = question_form(q->kind);

        if (INVARIANT(form.read != NULL) && json_string(json, form.name) != NULL)
            return form.read(json, form.name, q);
    }
    return TEXT_UNKNOWN_QUESTION;
}

/* Answers */

cJSON *lineage_answer_write(const struct lineage_answer *a)
{
    cJSON *o = cJSON_CreateObject();

    /* The position comes last. So if memory runs out, an answer with a position is complete. */
    if (cJSON_AddStringToObject(o, "lacks", a->lacks) != NULL &&
        cJSON_AddBoolToObject(o, "successor", a->is_successor) != NULL &&
        cJSON_AddBoolToObject(o, "lacks_witness", a->lacks_reference) != NULL &&
        (!a->is_unrelated || cJSON_AddTrueToObject(o, "unrelated") != NULL) &&
        (a->database_oid == 0 || cJSON_AddNumberToObject(o, "database_oid", a->database_oid) != NULL) &&
        (a->schema_oid == 0 || cJSON_AddNumberToObject(o, "schema_oid", a->schema_oid) != NULL))
        cJSON_AddStringToObject(o, "position", a->position);
    return o;
}

bool lineage_answer_read(const cJSON *json, struct lineage_answer *a)
{
    a->lacks = json_text(json, "lacks");
    a->is_successor = json_is_true(json, "successor");
    a->lacks_reference = json_is_true(json, "lacks_witness");
    a->is_unrelated = json_is_true(json, "unrelated");
    a->database_oid = (uint32_t)json_number(json_member(json, "database_oid"), 0);
    a->schema_oid = (uint32_t)json_number(json_member(json, "schema_oid"), 0);
    a->position = json_string(json, "position");
    return a->position != NULL;
}

cJSON *witness_answer_write(const struct witness_answer *a)
{
    cJSON *o = cJSON_CreateObject();

    json_add_number(o, "log", a->stored.log);
    json_add_number(o, "count", a->stored.count);
    json_add_number(o, "seal", a->stored.seal);
    if (a->is_table_unusable)
        cJSON_AddTrueToObject(o, "unusable");
    if (a->is_declined)
        cJSON_AddTrueToObject(o, "declined");
    if (a->write_error != NULL)
        cJSON_AddStringToObject(o, "write_error", a->write_error);
    cJSON_AddStringToObject(o, "unkept", a->unkept);
    return o;
}

bool witness_answer_read(const cJSON *json, struct witness_answer *a)
{
    a->stored = get_witness_count(json);
    a->unkept = json_string(json, "unkept");
    a->is_table_unusable = json_is_true(json, "unusable");
    a->is_declined = json_is_true(json, "declined");
    a->write_error = json_string(json, "write_error");
    return a->unkept != NULL && json_is_number(json_member(json, "count"));
}

static const char *const result_names[] = {
    [DELEGATION_DONE] = "done",
    [DELEGATION_ROLLED_BACK] = "rolled back",
    [DELEGATION_UNKNOWABLE] = "unknowable",
    [DELEGATION_LATER] = "later",
    [DELEGATION_REFUSED] = "refused",
};
_Static_assert(sizeof result_names / sizeof *result_names == DELEGATION_UNANSWERED, "each result needs a name");

cJSON *delegation_answer_write(const struct delegation_answer *a)
{
    cJSON *o = cJSON_CreateObject();

    (void)INVARIANT(a->result != DELEGATION_UNANSWERED);
    cJSON_AddStringToObject(o, "result", result_names[a->result]);
    cJSON_AddStringToObject(o, "text", a->text);
    return o;
}

struct delegation_answer delegation_answer_read(const cJSON *json, const char *target)
{
    const char *name = strcmp(json_text(json, ANSWER_TARGET), target) == 0 ? json_text(json, "result") : "";

    for (enum delegation_result result = DELEGATION_DONE; result < DELEGATION_UNANSWERED; result++) {
        if (strcmp(name, result_names[result]) == 0)
            return (struct delegation_answer){result, json_text(json, "text")};
    }
    return (struct delegation_answer){DELEGATION_UNANSWERED, json_text(json, ANSWER_ERROR)};
}
