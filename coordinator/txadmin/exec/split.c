/* split: ends a statement at a semicolon, unless that is in parentheses or in a routine's BEGIN ATOMIC.
 *
 * psql counts BEGIN, CASE and END in a routine, and so mistakes names such as t.end. Here the body ends at the
 * END that follows a semicolon, as in the server's grammar. */
#include "coordinator/txadmin/exec/split.h"

#include <ctype.h>
#include <string.h>

/* Marks */

static const struct {
    const char *words;
    enum piece_kind kind;
} marks[] = {
    {"+goose Up", PIECE_UP},
    {"+goose Down", PIECE_DOWN},
    {"+goose StatementEnd", PIECE_STATEMENT_END},
    {"+goose NO TRANSACTION", PIECE_NO_TRANSACTION},
    {"+goose ENVSUB ON", PIECE_VARIABLES},
    {"+migrate Up", PIECE_UP},
    {"+migrate Down", PIECE_DOWN},
    {"+migrate StatementEnd", PIECE_STATEMENT_END},
    {"migrate:up", PIECE_UP},
    {"migrate:down", PIECE_DOWN},
    {"atlas:txmode none", PIECE_NO_TRANSACTION},
    {"no-transaction", PIECE_NO_TRANSACTION},
};

/* Returns what follows the words, or NULL if the text does not begin with them. */
static const char *skip_words(const char *text, const char *words)
{
    for (; *words != '\0'; words++) {
        size_t n_blanks = strspn(text, " \t");

        if (*words == ' ' ? n_blanks == 0 : tolower((unsigned char)*text) != tolower((unsigned char)*words))
            return NULL;
        text += *words == ' ' ? n_blanks : 1;
    }
    return isalnum((unsigned char)*text) || *text == '_' ? NULL : text + strspn(text, " \t");
}

/* Tells a mark from a sentence that begins like one. In doubt it is a Down mark, because that part would
 * undo the work. */
static bool is_mark(const struct token *t, const char *rest, enum piece_kind kind)
{
    return rest == t->text + t->length || (kind == PIECE_DOWN && !t->is_indented) ||
           skip_words(rest, "notransaction") != NULL || skip_words(rest, "transaction:false") != NULL ||
           skip_words(rest, "transaction:true") != NULL;
}

static bool contains(const struct token *t, const char *text)
{
    return memmem(t->text, t->length, text, strlen(text)) != NULL;
}

/* Returns the piece that the token is by itself, or PIECE_STATEMENT. */
static enum piece_kind classify(const struct token *t)
{
    if (t->kind == TOKEN_END || t->kind == TOKEN_COMMAND)
        return t->kind == TOKEN_END ? PIECE_END : PIECE_COMMAND;
    if (t->kind != TOKEN_LINE_COMMENT || !t->begins_line)
        return PIECE_STATEMENT;
    for (size_t i = 0; i < sizeof marks / sizeof *marks; i++) {
        const char *rest = skip_words(t->text + strspn(t->text, "- \t"), marks[i].words);

        if (rest != NULL && is_mark(t, rest, marks[i].kind))
            return marks[i].kind;
    }
    return PIECE_STATEMENT;
}

static struct piece piece_of_token(const struct token *t)
{
    return (struct piece){.kind = classify(t),
                          .text = t->text,
                          .length = t->length,
                          .line = t->line,
                          .head = {*t},
                          .forbids_transaction =
                              contains(t, "notransaction") || contains(t, "transaction:false")};
}

/* Statements */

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
        enum piece_kind kind = classify(&t);
        bool is_open = s.depth > 0 || s.is_in_body;

        if (kind != PIECE_STATEMENT && s.n_tokens == 0)
            return piece_of_token(&t);
        if (kind != PIECE_STATEMENT && kind != PIECE_NO_TRANSACTION && kind != PIECE_VARIABLES) {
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
