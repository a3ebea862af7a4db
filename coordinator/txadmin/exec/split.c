/* split: ends a statement at a semicolon, unless that is in parentheses or in a routine's BEGIN ATOMIC.
 *
 * psql counts BEGIN, CASE and END in a routine, and so mistakes names such as t.end. Here the body ends at the
 * END that follows a semicolon, as in the server's grammar. */
#include "coordinator/txadmin/exec/split.h"

#include "coordinator/txadmin/exec/mark.h"

/* Returns the piece that the token is by itself, or PIECE_STATEMENT. */
static enum piece_kind classify(const struct token *t, bool is_in_statement)
{
    struct mark m;

    if (t->kind == TOKEN_END || t->kind == TOKEN_COMMAND)
        return t->kind == TOKEN_END ? PIECE_END : PIECE_COMMAND;
    if (t->kind != TOKEN_LINE_COMMENT)
        return PIECE_STATEMENT;
    m = mark_read(t);
    if (m.kind == MARK_STATEMENT_END || (m.kind == MARK_DOWN && !m.is_misspelled))
        return PIECE_MARK;
    return m.kind == MARK_NONE || is_in_statement ? PIECE_STATEMENT : PIECE_MARK;
}

struct statement {
    struct piece piece;
    struct token last;
    size_t n_tokens, depth;
    bool is_in_body;
};

static bool creates_routine(const struct token *head)
{
    return token_is(&head[0], "CREATE") &&
           TOKEN_IS_ANY(&head[token_is(&head[1], "OR") ? 3 : 1], "FUNCTION", "PROCEDURE");
}

/* Notes what the token means outside of parentheses. */
static void note_keyword(struct statement *s, const struct token *t)
{
    if (token_is(t, "ATOMIC") && token_is(&s->last, "BEGIN") && creates_routine(s->piece.head))
        s->is_in_body = true;
    else if (token_is(t, "END") && TOKEN_IS_ANY(&s->last, ";", "ATOMIC"))
        s->is_in_body = false;
    else if (token_is(t, "RETURNING"))
        s->piece.has_returning = true;
    else if (TOKEN_IS_ANY(t, "STDIN", "STDOUT") && TOKEN_IS_ANY(&s->last, "FROM", "TO"))
        s->piece.names_client = true;
}

static void add_token(struct statement *s, const struct token *t)
{
    if (t->kind == TOKEN_LINE_COMMENT)
        return;
    if (s->piece.text == NULL) {
        s->piece.text = t->text;
        s->piece.line = t->line;
    }
    s->piece.length = (size_t)(t->text + t->length - s->piece.text);
    if (t->kind == TOKEN_BLOCK_COMMENT)
        return;
    if (s->n_tokens < PIECE_HEAD)
        s->piece.head[s->n_tokens] = *t;
    s->n_tokens++;
    s->depth += token_is(t, "(");
    s->depth -= s->depth > 0 && token_is(t, ")");
    if (t->kind == TOKEN_WORD && s->depth == 0)
        note_keyword(s, t);
    s->last = *t;
}

struct piece split_next(struct lexer *l)
{
    struct statement s = {.piece.kind = PIECE_STATEMENT};

    for (;;) {
        const struct lexer before = *l;
        const struct token t = lexer_next(l);
        enum piece_kind kind = classify(&t, s.n_tokens > 0);
        bool is_open = s.depth > 0 || s.is_in_body;

        if (kind != PIECE_STATEMENT && s.n_tokens == 0)
            return (struct piece){
                .kind = kind, .text = t.text, .length = t.length, .line = t.line, .head = {t}};
        if (kind != PIECE_STATEMENT) {
            *l = before;
            s.piece.is_unclosed = kind == PIECE_END && (is_open || s.last.kind == TOKEN_UNCLOSED);
            return s.piece;
        }
        if (is_open || !token_is(&t, ";"))
            add_token(&s, &t);
        else if (s.n_tokens > 0)
            return s.piece;
        else
            s.piece.text = NULL;
    }
}
