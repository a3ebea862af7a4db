/*
 * fuzz_agent_rm: the resources of the agent target; see fuzz_agent.h. Every operation completes later, with a
 * true answer or with "unknown". They check that the agent follows the rules of rm.h, and that it prepares,
 * commits and rolls back only on an order.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/fuzz/fuzz_agent.h"

enum { RMS = 32, WORKS = 64, PENDING = 128, PROOFS = 256 };

enum op { EXEC, PREPARE, PROVE, ONE_PHASE, ABANDON, LOOK, COMMIT, ROLLBACK, STATUS, LIST, JSON, CLOSE };

struct rm {
    struct rm_options options;
    bool closing;
};

struct rm_branch {
    struct rm *rm;
    struct fuzz_branch *branch;
    void (*lost)(void *arg, const char *why);
    void *arg;
    bool over, wrote, last;
    unsigned number; /* the number in the proof; 0 without a proof or without writes */
};

struct pending {
    enum op op;
    struct rm *rm;
    struct rm_branch *work;
    struct fuzz_branch *branch;
    void (*done)(void); /* a callback of rm.h, whose type depends on `op` */
    void *arg;
    char prefix[GID_SIZE], after[GID_SIZE], evidence[EVIDENCE_LIMIT + 1];
    unsigned limit;
};

static struct {
    struct rm *rms[RMS];
    struct rm_branch *works[WORKS];
    struct pending pending[PENDING];
    size_t n;
    struct fuzz_branch branches[FUZZ_AGENT_SEQUENCES][FUZZ_AGENT_BRANCHES];
    enum truth proved[PROOFS];
    unsigned n_proofs;
} at;

unsigned fuzz_agent_speaker;

void fuzz_rm_begin(void)
{
    memset(&at, 0, sizeof at);
}

struct fuzz_branch *fuzz_branch_of(const struct txid *id, unsigned number)
{
    if (id->group != FUZZ_AGENT_GROUP || id->session != 1 || id->nonce != FUZZ_AGENT_NONCE ||
        id->sequence < 1 || id->sequence > FUZZ_AGENT_SEQUENCES || number < 1 || number > FUZZ_AGENT_BRANCHES)
        return NULL;
    return &at.branches[id->sequence - 1][number - 1];
}

/* Looks up a branch by gid. The check fails if the agent touches another group's branch. */
static struct fuzz_branch *branch_named(const struct rm *rm, const char *gid)
{
    struct fuzz_branch *b;
    struct txid id;
    unsigned number;

    fuzz_check(gid_parse(gid, &id, &number));
    b = fuzz_branch_of(&id, number);
    fuzz_check(b != NULL);
    b->resource = b->resource == 0 ? *rm->options.name : b->resource;
    return b;
}

static unsigned proof_number(const char *evidence)
{
    unsigned number = 0;

    return evidence != NULL && sscanf(evidence, "x%u", &number) == 1 && number < PROOFS ? number : 0;
}

enum truth fuzz_rm_proved(const char *evidence)
{
    return at.proved[proof_number(evidence)];
}

/* starting operations */

static struct pending *begin(enum op op, struct rm *rm, struct rm_branch *work, void (*done)(void), void *arg)
{
    struct pending *p = &at.pending[at.n++];

    fuzz_check(at.n < PENDING);
    *p = (struct pending){.op = op, .rm = rm, .work = work, .done = done, .arg = arg};
    p->branch = work != NULL ? work->branch : NULL;
    return p;
}

static bool is_at_work(const struct rm_branch *w)
{
    for (size_t i = 0; i < at.n; i++) {
        if (at.pending[i].work == w)
            return true;
    }
    return false;
}

/* A branch runs one operation at a time. Only abandon() may overlap another. */
static void begin_work(enum op op, struct rm_branch *work, void (*done)(void), void *arg)
{
    fuzz_check(op == ABANDON || !is_at_work(work));
    fuzz_check(!work->over);
    begin(op, work->rm, work, done, arg);
}

static struct rm_branch *on_begin(struct rm *rm, const char *gid, void (*lost)(void *arg, const char *why),
                                  void *arg)
{
    struct rm_branch *w = calloc(1, sizeof *w);
    size_t i = 0;

    fuzz_check(w != NULL && !rm->closing);
    *w = (struct rm_branch){.rm = rm, .branch = branch_named(rm, gid), .lost = lost, .arg = arg};
    w->branch->owner = fuzz_agent_speaker;
    w->branch->last = false;
    while (at.works[i] != NULL) {
        fuzz_check(at.works[i]->branch != w->branch);
        fuzz_check(++i < WORKS);
    }
    at.works[i] = w;
    return w;
}

static int on_exec(struct rm_branch *w, const struct rm_statement *s, rm_rows_cb done, void *arg,
                   struct tx_error *e)
{
    fuzz_check(w->branch->owner == fuzz_agent_speaker);
    fuzz_check(s->text != NULL && s->n_values >= 0 && s->n_values <= VALUE_LIMIT);
    for (int i = 0; i < s->n_values; i++)
        (void)strlen(s->values[i] != NULL ? s->values[i] : "");
    if (strncmp(s->text, "COMMIT", 6) == 0)
        return err_set(e, TX_EREFUSED, "ends the transaction");
    w->last = s->last;
    w->branch->last = w->branch->last || s->last;
    begin_work(EXEC, w, (void (*)(void))done, arg);
    return TX_OK;
}

static void on_prepare(struct rm_branch *w, const char *gid, rm_answer_cb done, void *arg)
{
    fuzz_check(branch_named(w->rm, gid) == w->branch);
    fuzz_check((w->branch->prepare_delivered & (w->branch->owner | BY_ANYBODY)) != 0 || w->branch->last);
    begin_work(PREPARE, w, (void (*)(void))done, arg);
}

static void on_prove(struct rm_branch *w, rm_answer_cb done, void *arg)
{
    begin_work(PROVE, w, (void (*)(void))done, arg);
}

static void on_one_phase(struct rm_branch *w, rm_answer_cb done, void *arg)
{
    fuzz_check(w->branch->one_phase_asked && proof_number(w->branch->evidence) == w->number);
    begin_work(ONE_PHASE, w, (void (*)(void))done, arg);
}

static void on_abandon(struct rm_branch *w, rm_answer_cb done, void *arg)
{
    begin_work(ABANDON, w, (void (*)(void))done, arg);
}

static void on_end(struct rm_branch *w)
{
    fuzz_check(!is_at_work(w));
    for (size_t i = 0; i < WORKS; i++) {
        if (at.works[i] == w)
            at.works[i] = NULL;
    }
    free(w);
}

static bool may_finish(const struct rm *rm)
{
    return rm->options.gate == NULL || standing_may_finish(rm->options.gate->standing);
}

static void on_look(struct rm *rm, const struct rm_find_request *l, rm_answer_cb done, void *arg)
{
    struct pending *p = begin(LOOK, rm, l->rm_branch, (void (*)(void))done, arg);

    p->branch = branch_named(rm, l->gid);
    fuzz_check(l->backend != NULL ? rm_gate_is_open(rm->options.gate) : may_finish(rm));
    fuzz_check(l->rm_branch == NULL || l->rm_branch->branch == p->branch);
}

static void on_commit(struct rm *rm, const struct rm_prepared *f, rm_answer_cb done, void *arg)
{
    struct pending *p = begin(COMMIT, rm, NULL, (void (*)(void))done, arg);

    p->branch = branch_named(rm, f->gid);
    fuzz_check(p->branch->commit_delivered && may_finish(rm));
}

static void on_rollback(struct rm *rm, const struct rm_prepared *f, rm_answer_cb done, void *arg)
{
    struct pending *p = begin(ROLLBACK, rm, NULL, (void (*)(void))done, arg);

    p->branch = branch_named(rm, f->gid);
    fuzz_check(p->branch->rollback_delivered && may_finish(rm));
}

static void on_status(struct rm *rm, const char *evidence, rm_answer_cb done, void *arg)
{
    snprintf(begin(STATUS, rm, NULL, (void (*)(void))done, arg)->evidence, EVIDENCE_LIMIT + 1, "%s", evidence);
}

static void on_list(struct rm *rm, const char *prefix, const char *after, unsigned limit, rm_list_cb done,
                    void *arg)
{
    struct pending *p = begin(LIST, rm, NULL, (void (*)(void))done, arg);

    fuzz_check(strlen(prefix) < sizeof p->prefix && strlen(after) < sizeof p->after && limit > 0);
    strcpy(p->prefix, prefix);
    strcpy(p->after, after);
    p->limit = limit;
}

static void on_inspect(struct rm *rm, const char *gid, rm_json_cb done, void *arg)
{
    struct txid id;
    unsigned number;

    fuzz_check(gid_parse(gid, &id, &number));
    begin(JSON, rm, NULL, (void (*)(void))done, arg);
}

static void on_diagnose(struct rm *rm, const char *prefix, rm_json_cb done, void *arg)
{
    (void)prefix;
    begin(JSON, rm, NULL, (void (*)(void))done, arg);
}

/* completing operations */

static void give(const struct pending *p, enum rm_outcome outcome, unsigned evidence)
{
    char text[EVIDENCE_LIMIT + 1];
    const struct rm_answer a = {.outcome = outcome,
                                .text = outcome == RM_DONE ? NULL : "as it is",
                                .evidence = evidence != 0 ? text : NULL};

    snprintf(text, sizeof text, "x%u", evidence);
    ((rm_answer_cb)p->done)(p->arg, &a);
}

static void move(struct fuzz_branch *b, enum truth to)
{
    b->truth = to;
}

static void lose(struct rm_branch *w, enum truth to)
{
    w->over = true;
    if (w->number != 0)
        at.proved[w->number] = to;
    if (w->branch->truth != TRUTH_PREPARED && w->branch->truth != TRUTH_COMMITTED)
        move(w->branch, to);
}

static void end_exec(const struct pending *p, uint8_t how)
{
    static const int codes[] = {TX_OK, TX_OK, TX_ESTATEMENT, TX_EUNREACHABLE};
    struct wire_rows rows = {.code = codes[how % 4], .affected = 1};
    bool lost = rows.code == TX_EUNREACHABLE, last = p->work->last && rows.code == TX_OK;

    rows.text = rows.code == TX_OK ? NULL : "as it is";
    p->work->wrote = p->work->wrote || (how & 4) == 0;
    if (lost)
        lose(p->work, TRUTH_ROLLED_BACK);
    ((rm_rows_cb)p->done)(p->arg, &rows, lost);
    fuzz_check(!last || is_at_work(p->work)); /* the branch is being prepared or abandoned */
}

static void end_prepare(const struct pending *p, uint8_t how)
{
    static const enum rm_outcome outcomes[] = {RM_DONE, RM_READ_ONLY, RM_REFUSED, RM_UNKNOWN, RM_UNKNOWN};
    static const enum truth truths[] = {TRUTH_PREPARED, TRUTH_READ_ONLY, TRUTH_ROLLED_BACK, TRUTH_PREPARED,
                                        TRUTH_ROLLED_BACK};
    unsigned i = how % 5;

    if (i == 1 && p->work->wrote)
        i = 0;
    if (i == 0 && p->branch->truth == TRUTH_PREPARED)
        i = 2; /* the gid is already in use */
    p->work->over = true;
    if (p->branch->truth != TRUTH_PREPARED)
        move(p->branch, truths[i]);
    give(p, outcomes[i], outcomes[i] == RM_DONE ? 1 : 0);
}

static void end_prove(const struct pending *p, uint8_t how)
{
    bool refused = how % 8 == 7 || at.n_proofs + 2 >= PROOFS;

    if (!refused && p->work->wrote && p->work->number == 0)
        p->work->number = 2 + at.n_proofs++;
    give(p, refused ? RM_REFUSED : RM_DONE, refused ? 0 : p->work->number);
}

static void end_one_phase(const struct pending *p, uint8_t how)
{
    static const enum rm_outcome outcomes[] = {RM_DONE, RM_REFUSED, RM_UNKNOWN, RM_UNKNOWN};
    static const enum truth truths[] = {TRUTH_COMMITTED, TRUTH_ROLLED_BACK, TRUTH_COMMITTED, TRUTH_ROLLED_BACK};

    lose(p->work, truths[how % 4]);
    give(p, outcomes[how % 4], 0);
}

static void end_abandon(const struct pending *p)
{
    lose(p->work, TRUTH_ROLLED_BACK);
    give(p,
         p->branch->truth == TRUTH_PREPARED    ? RM_UNKNOWN
         : p->branch->truth == TRUTH_COMMITTED ? RM_HEURISTIC_COMMIT
                                               : RM_DONE,
         0);
}

static void end_look(const struct pending *p, uint8_t how)
{
    if (how % 4 == 3) {
        give(p, RM_UNKNOWN, 0);
    } else if (p->branch->truth == TRUTH_PREPARED) {
        give(p, RM_DONE, 1);
    } else {
        if (p->branch->truth == TRUTH_NONE)
            move(p->branch, TRUTH_ROLLED_BACK);
        give(p, RM_NOT_FOUND, 0);
    }
}

static void end_commit(const struct pending *p, uint8_t how)
{
    bool was = p->branch->truth == TRUTH_PREPARED;

    if (how % 8 == 5 || how % 8 == 6) {
        give(p, how % 8 == 5 ? RM_UNKNOWN : RM_FAILED, 0);
        return;
    }
    if (was)
        move(p->branch, TRUTH_COMMITTED);
    if (how % 8 == 7)
        give(p, RM_UNKNOWN, 0);
    else if (p->branch->truth == TRUTH_COMMITTED)
        give(p, was || how % 8 < 3 ? RM_DONE : RM_HAZARD, 0);
    else
        give(p, p->branch->truth == TRUTH_ROLLED_BACK && how % 8 < 3 ? RM_HEURISTIC_ROLLBACK : RM_HAZARD, 0);
}

static void end_rollback(const struct pending *p, uint8_t how)
{
    bool was = p->branch->truth == TRUTH_PREPARED;

    if (how % 8 == 5 || how % 8 == 6) {
        give(p, how % 8 == 5 ? RM_UNKNOWN : RM_FAILED, 0);
        return;
    }
    if (was || p->branch->truth == TRUTH_NONE)
        move(p->branch, TRUTH_ROLLED_BACK);
    if (how % 8 == 7)
        give(p, RM_UNKNOWN, 0);
    else if (p->branch->truth == TRUTH_COMMITTED)
        give(p, RM_HEURISTIC_COMMIT, 0);
    else
        give(p, was ? RM_DONE : RM_NOT_FOUND, 0);
}

static void end_status(const struct pending *p, uint8_t how)
{
    enum truth truth = fuzz_rm_proved(p->evidence);

    if (how % 4 == 3)
        give(p, RM_UNKNOWN, 0);
    else
        give(p, truth == TRUTH_COMMITTED ? RM_DONE : truth == TRUTH_ROLLED_BACK ? RM_REFUSED : RM_HAZARD, 0);
}

/* Answers with all prepared branches, plus a gid that belongs to no branch. */
static void end_list(const struct pending *p, uint8_t how)
{
    enum { MOST = FUZZ_AGENT_SEQUENCES * FUZZ_AGENT_BRANCHES };
    char gids[MOST][GID_SIZE], strange[GID_SIZE + 8];
    struct rm_found found[MOST + 1];
    struct rm_list list = {.found = found, .n = 0};

    for (uint64_t s = 1; s <= FUZZ_AGENT_SEQUENCES; s++) {
        for (unsigned b = 1; b <= FUZZ_AGENT_BRANCHES; b++) {
            const struct txid id = {FUZZ_AGENT_GROUP, 1, s, FUZZ_AGENT_NONCE};
            char *gid = gids[list.n];

            gid_format(&id, b, gid);
            if (fuzz_branch_of(&id, b)->truth == TRUTH_PREPARED && strcmp(gid, p->after) > 0 &&
                fuzz_branch_of(&id, b)->resource == *p->rm->options.name)
                found[list.n++] = (struct rm_found){gid, how * 100u, "x1"};
        }
    }
    snprintf(strange, sizeof strange, "%sstrange", p->prefix);
    if ((how & 1) != 0)
        found[list.n++] = (struct rm_found){strange, 5000, NULL};
    list.total = list.in_doubt = (uint32_t)list.n;
    list.oldest_ms = how * 100u;
    if (how % 8 == 7)
        list.n = -1;
    else if ((unsigned)list.n > p->limit)
        list.n = (int)p->limit;
    ((rm_list_cb)p->done)(p->arg, &list);
}

static void end_json(const struct pending *p, uint8_t how)
{
    static const char *const texts[] = {"{\"prepared\":true,\"findings\":[]}", "[1]", "{\"findings\":7", NULL,
                                        "{\"checks\":[{\"ok\":false}]}"};
    const char *text = texts[how % 5];

    ((rm_json_cb)p->done)(p->arg, text, text == NULL ? "it cannot be asked" : NULL);
}

static void end_close(const struct pending *p)
{
    struct rm *rm = p->rm;

    for (size_t i = 0; i < RMS; i++) {
        if (at.rms[i] == rm)
            at.rms[i] = NULL;
    }
    for (size_t i = 0; i < WORKS; i++) {
        if (at.works[i] != NULL && at.works[i]->rm == rm && !at.works[i]->over)
            lose(at.works[i], TRUTH_ROLLED_BACK);
    }
    ((void (*)(void *))p->done)(p->arg);
    free(rm);
}

static void end(const struct pending *p, uint8_t how)
{
    switch (p->op) {
    case EXEC:
        end_exec(p, how);
        break;
    case PREPARE:
        end_prepare(p, how);
        break;
    case PROVE:
        end_prove(p, how);
        break;
    case ONE_PHASE:
        end_one_phase(p, how);
        break;
    case ABANDON:
        end_abandon(p);
        break;
    case LOOK:
        end_look(p, how);
        break;
    case COMMIT:
        end_commit(p, how);
        break;
    case ROLLBACK:
        end_rollback(p, how);
        break;
    case STATUS:
        end_status(p, how);
        break;
    case LIST:
        end_list(p, how);
        break;
    case JSON:
        end_json(p, how);
        break;
    case CLOSE:
        end_close(p);
        break;
    }
}

/* Returns whether `p` must complete before `last`, which abandons its branch or closes its resource. */
static bool goes_before(const struct pending *p, const struct pending *last)
{
    return p != last &&
           ((last->op == ABANDON && p->work == last->work) || (last->op == CLOSE && p->rm == last->rm));
}

static void answer(size_t i, uint8_t how)
{
    struct pending p;

    for (size_t k = 0; k < at.n; k++) {
        if (goes_before(&at.pending[k], &at.pending[i])) {
            i = k;
            how = at.pending[k].op == EXEC || at.pending[k].op == PREPARE ? 3 : 7;
            break;
        }
    }
    p = at.pending[i];
    memmove(&at.pending[i], &at.pending[i + 1], (--at.n - i) * sizeof p);
    end(&p, how);
}

void fuzz_rm_answer(uint8_t which, uint8_t how)
{
    if (at.n > 0)
        answer(at.n - 1 - which % at.n, how);
}

void fuzz_rm_answer_all(void)
{
    while (at.n > 0)
        answer(0, 3);
}

void fuzz_rm_break(uint8_t which)
{
    struct rm_branch *w = at.works[which % WORKS];

    if (w == NULL || w->over)
        return;
    for (size_t i = 0; i < at.n; i++) {
        if (at.pending[i].work == w)
            return;
    }
    lose(w, TRUTH_ROLLED_BACK);
    w->lost(w->arg, "the connection broke");
}

void fuzz_rm_status(uint8_t which, bool up)
{
    struct rm *rm = at.rms[which % RMS];

    if (rm == NULL || rm->closing)
        return;
    (void)rm_gate_note_server(rm->options.gate, (struct server_id){1, 1});
    rm->options.status(rm->options.arg, up, up ? NULL : "the server is down");
}

void fuzz_rm_meddle(uint8_t which, uint8_t how)
{
    static const enum truth truths[] = {TRUTH_COMMITTED, TRUTH_ROLLED_BACK, TRUTH_PREPARED};
    struct fuzz_branch *b = &at.branches[which / 2 % FUZZ_AGENT_SEQUENCES][which % FUZZ_AGENT_BRANCHES];

    if (how % 3 == 2 || b->truth == TRUTH_PREPARED) {
        b->truth = truths[how % 3];
        b->by_hand = true;
        b->resource = b->resource == 0 ? 'a' : b->resource;
    }
}

static int on_open(struct rm **out, const struct rm_options *options, struct tx_error *e)
{
    size_t i = 0;

    while (i < RMS && at.rms[i] != NULL)
        i++;
    if (i == RMS || (options->settings != NULL && strcmp(options->settings, "bad") == 0))
        return err_set(e, TX_EINVAL, "settings");
    *out = calloc(1, sizeof **out);
    fuzz_check(*out != NULL);
    (*out)->options = *options;
    at.rms[i] = *out;
    return TX_OK;
}

static void on_close(struct rm *rm, void (*closed)(void *arg), void *arg)
{
    fuzz_check(!rm->closing);
    rm->closing = true;
    begin(CLOSE, rm, NULL, (void (*)(void))closed, arg);
}

static void check_gated(struct rm *rm)
{
    fuzz_check(!rm->closing && rm->options.gate != NULL);
}

const struct rm_ops fuzz_rm_ops = {
    .kind = "fuzz",
    .by_hand = "the manual",
    .open = on_open,
    .close = on_close,
    .resume = check_gated,
    .reconnect = check_gated,
    .begin = on_begin,
    .exec = on_exec,
    .prepare = on_prepare,
    .get_evidence = on_prove,
    .one_phase = on_one_phase,
    .abandon = on_abandon,
    .end = on_end,
    .find_prepared = on_look,
    .commit = on_commit,
    .rollback = on_rollback,
    .status = on_status,
    .list = on_list,
    .inspect = on_inspect,
    .diagnose = on_diagnose,
    .check_setup = on_diagnose,
};
