/* parts: refuses a doubtful mark only if a statement depends on it, so an empty Down part does no harm. */
#include "coordinator/txadmin/exec/parts.h"

#include <ctype.h>
#include <string.h>

static bool has_up_of(const struct parts *p, enum mark_tool tool)
{
    return (p->up_tools & 1U << tool) != 0;
}

static void note_doubt(struct parts *p, const struct mark *m, unsigned line)
{
    p->doubt = *m;
    p->doubt_line = line;
}

static int refuse_doubt(const struct parts *p, struct tx_error *e)
{
    const struct mark *m = &p->doubt;
    const char *tool = mark_tool_name(m->tool);

    if (m->words == NULL)
        return err_set(e, TX_EINVAL,
                       "line %u: a Down part of %s begins here, and it would run too. Remove that part, or "
                       "reword this line if it is a plain comment",
                       p->doubt_line, tool);
    if (m->is_misspelled || (m->kind == MARK_UP && m->may_be_prose))
        return err_set(e, TX_EINVAL,
                       "line %u: %s may not take this line for a mark. Write exactly \"-- %s\", without "
                       "indentation, or reword it if it is a plain comment",
                       p->doubt_line, tool, m->words);
    if (m->kind == MARK_UP)
        return err_set(e, TX_EINVAL,
                       "line %u: this Up mark is inside a statement. End that statement with a semicolon",
                       p->doubt_line);
    return err_set(e, TX_EINVAL,
                   "line %u: this Down mark is for %s, but the Up mark is not. Use the marks of one tool",
                   p->doubt_line, tool);
}

static int check_preamble(const struct parts *p, const struct mark *m, unsigned line, struct tx_error *e)
{
    bool skips_preamble = m->tool == TOOL_SQL_MIGRATE || (m->tool == TOOL_PLAY && !m->may_be_prose);

    if (p->up_tools != 0 || p->work_line == 0 || m->is_misspelled || !skips_preamble)
        return TX_OK;
    return err_set(e, TX_EINVAL,
                   "line %u: %s would skip this statement, because it precedes the Up mark in line %u. Move it "
                   "below that mark, or remove it",
                   p->work_line, mark_tool_name(m->tool), line);
}

static void take_up(struct parts *p, const struct mark *m, const struct token *t)
{
    /* Treat "migrate:up" with more words as ambiguous in a Down part, because dbmate's versions differ. */
    bool is_doubtful = m->is_misspelled || (p->is_down && m->tool == TOOL_DBMATE && m->may_be_prose);

    p->up_tools |= 1U << m->tool;
    if (!is_doubtful) {
        p->has_exact_up = true;
        p->is_down = false;
        p->doubt_line = 0;
    } else if (p->is_down) {
        note_doubt(p, m, t->line);
    }
}

static void take_down(struct parts *p, const struct mark *m, const struct token *t)
{
    /* Accept two inexact marks, as in an indented here-document. A tool that ignores both runs nothing. */
    bool completes_pair = has_up_of(p, m->tool) && !p->has_exact_up && !m->may_be_prose;

    p->down_tools |= 1U << m->tool;
    if (completes_pair || (!m->is_misspelled && (p->up_tools == 0 || has_up_of(p, m->tool)))) {
        p->is_down = true;
        p->doubt_line = 0;
    } else if (!p->is_down && (p->up_tools != 0 || !t->is_indented)) {
        note_doubt(p, m, t->line);
    }
}

/* Lets a Down part run if it is the whole file, because the user has then chosen the reversal. Takes a sentence
 * for a Down mark only together with an Up mark, because without one node-pg-migrate runs the whole file, and
 * Play runs nothing. */
static void take_foreign(struct parts *p, const struct mark *m, const struct token *t)
{
    bool has_up = (p->foreign_up_tools & 1U << m->tool) != 0;
    bool needs_no_up = m->tool == TOOL_TERN || m->tool == TOOL_MYBATIS;

    p->has_foreign_pair |= m->kind == MARK_FOREIGN_DOWN && !m->may_be_prose && (has_up || needs_no_up);
    if (m->kind == MARK_FOREIGN_UP) {
        p->foreign_up_tools |= 1U << m->tool;
        p->has_begun = p->has_begun || !m->may_be_prose;
        if (p->lone_down_tool == m->tool && p->work_line != 0)
            note_doubt(p, m, p->lone_down_line);
    } else if (has_up || (p->has_begun && !m->may_be_prose)) {
        note_doubt(p, m, t->line);
    } else {
        p->lone_down_line = t->line;
        p->lone_down_tool = m->tool;
    }
}

int parts_take_mark(struct parts *p, const struct token *t, struct tx_error *e)
{
    const struct mark m = mark_read(t);

    if ((m.kind == MARK_UP || m.kind == MARK_FOREIGN_UP) && p->lone_down_tool != m.tool &&
        check_preamble(p, &m, t->line, e) != TX_OK)
        return TX_EINVAL;
    if (m.kind == MARK_UP)
        take_up(p, &m, t);
    else if (m.kind == MARK_DOWN)
        take_down(p, &m, t);
    else if (m.kind == MARK_VARIABLES_ON || m.kind == MARK_VARIABLES_OFF)
        p->inserts_variables = m.kind == MARK_VARIABLES_ON;
    else if ((m.kind == MARK_FOREIGN_UP || m.kind == MARK_FOREIGN_DOWN) && p->up_tools == 0 && !p->is_down)
        take_foreign(p, &m, t);
    return TX_OK;
}

/* Looks for $NAME and ${NAME}. Obeys the marks inside quotes too, such as a function's body, because goose
 * reads by lines. */
static int check_variables(struct parts *p, const struct token *t, struct tx_error *e)
{
    unsigned line = t->line;

    for (const char *c = t->text; c < t->text + t->length; c++) {
        line += *c == '\n';
        if (has_up_of(p, TOOL_GOOSE) && strncmp(c, "\n--", 3) == 0) {
            struct lexer l = lexer_new(c, true);
            const struct token comment = lexer_next(&l);
            enum mark_kind kind = mark_read(&comment).kind;

            if (kind == MARK_VARIABLES_ON || kind == MARK_VARIABLES_OFF)
                p->inserts_variables = kind == MARK_VARIABLES_ON;
        }
        if (*c != '$' || !p->inserts_variables || p->is_down || t->kind == TOKEN_BLOCK_COMMENT)
            continue;
        if (c[1] == '{' || c[1] == '_' || isalpha((unsigned char)c[1]))
            return err_set(e, TX_EINVAL,
                           "line %u: goose would insert an environment variable here, but txadmin does not. "
                           "Write its value, or turn ENVSUB off to keep the text",
                           line);
        c += c[1] == '$';
    }
    return TX_OK;
}

static int take_token(struct parts *p, const struct token *t, struct tx_error *e)
{
    const struct mark m = mark_read(t);

    if (m.kind == MARK_UP) {
        if (p->is_down)
            note_doubt(p, &m, t->line);
        return TX_OK;
    }
    /* Doubt an inexact Down mark inside a statement, because the text before it would be skipped too. */
    if (m.kind == MARK_DOWN && p->up_tools != 0 && !p->is_down) {
        note_doubt(p, &m, t->line);
        return TX_OK;
    }
    if (m.kind != MARK_NONE)
        return parts_take_mark(p, t, e);
    if (t->kind == TOKEN_LINE_COMMENT || token_is(t, ";"))
        return TX_OK;
    if (t->kind != TOKEN_BLOCK_COMMENT) {
        if (p->doubt_line != 0)
            return refuse_doubt(p, e);
        p->has_begun = true;
    }
    return check_variables(p, t, e);
}

int parts_take_statement(struct parts *p, const struct piece *s, struct lexer from, const char *end,
                         struct tx_error *e)
{
    bool had_begun = p->has_begun;

    if (TOKEN_IS_ANY(s->head, "BEGIN", "START", "COMMIT", "END"))
        return TX_OK;
    while (from.at < end) {
        const struct token t = lexer_next(&from);

        if (take_token(p, &t, e) != TX_OK)
            return TX_EINVAL;
    }
    if (token_is(s->head, "SET"))
        p->has_begun = had_begun; /* a setting may precede a chosen reversal */
    else if (p->work_line == 0 && !p->is_down)
        p->work_line = s->head->line;
    return TX_OK;
}

int parts_take_end(struct parts *p, struct tx_error *e)
{
    bool has_marked_parts = (p->up_tools & p->down_tools) != 0 || p->has_foreign_pair;
    unsigned line = headings_find_reversal(&p->headings, has_marked_parts);

    if (line == 0)
        return TX_OK;
    return err_set(e, TX_EINVAL,
                   "line %u: a Down part begins here, and it would run too. Remove that part, or reword this "
                   "line if it is a plain comment",
                   line);
}
