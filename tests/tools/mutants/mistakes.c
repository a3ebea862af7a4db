/*
 * mistakes FILE.c lists the possible mutations of a file, one per line, with tabs between the fields:
 *
 *   NUMBER LINE RULE BEFORE AFTER
 *
 * BEFORE and AFTER are the affected source lines. mistakes FILE.c NUMBER prints the file with that mutation
 * applied. tests/tools/mutants/README.md describes the rules.
 */
#include <ctype.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/tools/mutants/tokens.h"

static const char *text;
static const struct token *tokens;
static size_t n_tokens;
static size_t wanted, seen; /* the mutation to apply (0 lists all); the number of mutations so far */

static bool is(size_t i, const char *word)
{
    return token_is(text, &tokens[i], word);
}

static bool is_any(size_t i, const char *const *words)
{
    while (*words != NULL && !is(i, *words))
        words++;
    return *words != NULL;
}

/* Index of the bracket that closes the one at i. */
static size_t closing(size_t i)
{
    size_t depth = 0;

    for (; i < n_tokens - 1; i++) {
        if (is(i, "(") || is(i, "[") || is(i, "{"))
            depth++;
        if ((is(i, ")") || is(i, "]") || is(i, "}")) && --depth == 0)
            break;
    }
    return i;
}

/* Prints source text on one line, with each run of white space reduced to one blank. */
static void print_folded(const char *from, const char *to)
{
    for (bool blank = false; from < to; from++) {
        if (isspace((unsigned char)*from)) {
            blank = true;
            continue;
        }
        if (blank)
            putchar(' ');
        blank = false;
        putchar(*from);
    }
}

/* Prints the mutated file. Line numbers are preserved, because asserts compile them into the object. */
static void print_file(size_t from, size_t to, const char *with)
{
    size_t lines = 0;

    for (size_t i = from; i < to; i++)
        lines += text[i] == '\n';
    for (const char *c = with; *c != 0; c++)
        lines -= *c == '\n';
    printf("%.*s%s", (int)from, text, with);
    while (lines-- > 0)
        putchar('\n');
    fputs(text + to, stdout);
}

/* Lists or applies the mutation that replaces the text between `from` and `to` with `with`. */
static void offer(const char *rule, size_t line, size_t from, size_t to, const char *with)
{
    size_t start = from, end = to;

    seen++;
    if (seen == wanted)
        print_file(from, to, with);
    if (wanted != 0)
        return;
    while (start > 0 && text[start - 1] != '\n')
        start--;
    while (start < from && isspace((unsigned char)text[start]))
        start++;
    end += strcspn(text + end, "\n");
    printf("%zu\t%zu\t%s\t", seen, line, rule);
    print_folded(text + start, text + end);
    putchar('\t');
    print_folded(text + start, text + from);
    if (from > start && isspace((unsigned char)text[from - 1]))
        putchar(' ');
    print_folded(with, with + strlen(with));
    print_folded(text + to, text + end);
    putchar('\n');
}

static void offer_token(const char *rule, size_t i, const char *with)
{
    offer(rule, tokens[i].line, tokens[i].at, tokens[i].at + tokens[i].len, with);
}

/* Changed comparison */
static void try_comparison(size_t i)
{
    static const char *const changes[][2] = {{"<", "<="}, {"<=", "<"},  {">", ">="},
                                             {">=", ">"}, {"==", "!="}, {"!=", "=="}};

    /* An opened file never gets descriptor 0, so `fd < 0` and `fd <= 0` are equivalent. */
    if (is(i - 1, "fd") && is(i + 1, "0"))
        return;
    for (size_t c = 0; c < sizeof changes / sizeof *changes; c++)
        if (is(i, changes[c][0]))
            offer_token("comparison", i, changes[c][1]);
}

/* Off by one: a `+ 1` or `- 1` is forgotten. */
static void try_off_by_one(size_t i)
{
    static const char *const before[] = {"(", "[", ",", "=", "return", "?", ":", "==", "<", ">", "case", NULL};

    if ((is(i, "+") || is(i, "-")) && is(i + 1, "1") && i > 0 && !is_any(i - 1, before))
        offer("off by one", tokens[i].line, tokens[i].at, tokens[i + 1].at + tokens[i + 1].len, "");
}

static bool is_comparison(size_t i)
{
    static const char *const all[] = {"<", "<=", ">", ">=", "==", "!=", NULL};

    return is_any(i, all);
}

/* Enlarges a limit: a number in a comparison, or the value of a named constant. */
static void try_constant(size_t i)
{
    char larger[64];

    if (tokens[i].kind != TOKEN_NUMBER || tokens[i].len > 12 || !token_is_bound(text, &tokens[i]))
        return;
    if (!tokens[i].defines && !(i > 0 && is_comparison(i - 1)) && !is_comparison(i + 1))
        return;
    snprintf(larger, sizeof larger, i > 0 && is(i - 1, "<<") ? "(3 + %.*s)" : "(10 * %.*s)", (int)tokens[i].len,
             text + tokens[i].at);
    offer_token("constant", i, larger);
}

/* Negates a condition. It skips a plain `if (a == b)`, which try_comparison() already negates. */
static void try_negation(size_t i)
{
    size_t end, comparisons = 0, joins = 0;
    char *negated;

    if (!is(i, "if") || !is(i + 1, "("))
        return;
    end = closing(i + 1);
    for (size_t j = i + 2; j < end; j++) {
        comparisons += is(j, "==") || is(j, "!=");
        joins += is(j, "&&") || is(j, "||");
    }
    if (comparisons == 1 && joins == 0)
        return;
    if (asprintf(&negated, "(!%.*s)", (int)(tokens[end].at + 1 - tokens[i + 1].at), text + tokens[i + 1].at) <
        0)
        abort();
    offer("negated condition", tokens[i].line, tokens[i + 1].at, tokens[end].at + 1, negated);
    free(negated);
}

/* Returns true for code that is never mutated: asserts, log lines, crash points, varargs and sizeof. */
static bool is_for_people(size_t i)
{
    static const char *const names[] = {"assert",   "log_line", "log_vital_line", "crash_point",
                                        "va_start", "va_end",   "sizeof",         NULL};

    return is_any(i, names) || (is(i, "if") && is(closing(i + 1) + 1, "crash_point"));
}

/* Drops the statement that begins at i, if it is a call or an assignment. */
static void try_dropped(size_t i)
{
    static const char *const sets[] = {"=", "+=", "-=", "|=", "&=", "*=", "/=", "<<=", ">>=", "++", "--", NULL};
    size_t j = i, end;
    bool call = false;

    while (is(j, "*") || is(j, "++") || is(j, "--"))
        j++;
    if (tokens[j].kind != TOKEN_WORD)
        return;
    for (j++; j < n_tokens - 1; j++)
        if (is(j, "(") || is(j, "[")) {
            call = is(j, "(");
            j = closing(j);
        } else if (is(j, ".") || is(j, "->")) {
            j++;
        } else {
            break;
        }
    for (end = j; end < n_tokens - 1 && !is(end, ";") && !is(end, "}"); end++)
        if (is(end, "(") || is(end, "{"))
            end = closing(end);
    if (is(end, ";") && (is_any(j, sets) || is(i, "++") || is(i, "--")))
        offer("dropped assignment", tokens[i].line, tokens[i].at, tokens[end].at + 1, ";");
    else if (j == end && call && is(end, ";"))
        offer("removed call", tokens[i].line, tokens[i].at, tokens[end].at + 1, ";");
}

/* Returns the index of the comma or bracket that ends the argument at i. */
static size_t argument_end(size_t i)
{
    while (i < n_tokens - 1 && !is(i, ",") && !is(i, ")"))
        i = is(i, "(") || is(i, "[") || is(i, "{") ? closing(i) + 1 : i + 1;
    return i;
}

/*
 * Recognizes swaps that would not compile: only one argument is an address, or one is the error argument `e`.
 */
static bool differ_in_type(size_t a, size_t b)
{
    return is(a, "&") != is(b, "&") || is(a, "e") || is(b, "e");
}

static void swap_arguments(size_t a, size_t comma, size_t end)
{
    size_t a_end = tokens[comma - 1].at + tokens[comma - 1].len;
    size_t b = tokens[comma + 1].at, b_end = tokens[end - 1].at + tokens[end - 1].len;
    char *swapped;

    if (tokens[a].kind == TOKEN_TEXT || tokens[comma + 1].kind == TOKEN_TEXT || differ_in_type(a, comma + 1))
        return;
    if (a_end - tokens[a].at == b_end - b && memcmp(text + tokens[a].at, text + b, b_end - b) == 0)
        return;
    if (asprintf(&swapped, "%.*s, %.*s", (int)(b_end - b), text + b, (int)(a_end - tokens[a].at),
                 text + tokens[a].at) < 0)
        abort();
    offer("swapped arguments", tokens[a].line, tokens[a].at, b_end, swapped);
    free(swapped);
}

/*
 * Swaps adjacent arguments, except in error messages. The compiler rejects most swaps because the types differ.
 */
static void try_arguments(size_t i)
{
    static const char *const not_calls[] = {"if",       "while",  "for",     "switch", "return", "err_set",
                                            "err_wrap", "strcmp", "strncmp", "memcmp", "calloc", NULL};
    size_t comma, end;

    if (tokens[i].kind != TOKEN_WORD || !is(i + 1, "(") || is_any(i, not_calls))
        return;
    for (i += 2; comma = argument_end(i), comma < n_tokens - 1 && is(comma, ","); i = comma + 1) {
        end = argument_end(comma + 1);
        if (end > comma + 1 && comma > i)
            swap_arguments(i, comma, end);
    }
}

/* Returns whether a statement begins at i, that is, after a semicolon, a brace, `else` or a condition. */
static bool begins_statement(size_t i, size_t condition_end)
{
    return i > 0 &&
           (is(i - 1, ";") || is(i - 1, "{") || is(i - 1, "}") || is(i - 1, "else") || i - 1 == condition_end);
}

static void try_all(void)
{
    size_t condition_end = 0;

    for (size_t i = 0; i + 1 < n_tokens; i++) {
        try_constant(i);
        if (is_for_people(i) && is(i + 1, "("))
            i = closing(i + 1);
        if (tokens[i].depth == 0)
            continue;
        try_comparison(i);
        try_off_by_one(i);
        try_negation(i);
        try_arguments(i);
        if (begins_statement(i, condition_end))
            try_dropped(i);
        if ((is(i, "if") || is(i, "for") || is(i, "while")) && is(i + 1, "("))
            condition_end = closing(i + 1);
    }
}

int main(int argc, char **argv)
{
    if (argc < 2 || argc > 3) {
        fputs("usage: mistakes FILE.c [NUMBER]\n", stderr);
        return 2;
    }
    wanted = argc == 3 ? strtoul(argv[2], NULL, 10) : 0;
    text = tokens_read(argv[1], &tokens, &n_tokens);
    if (text == NULL) {
        perror(argv[1]);
        return 1;
    }
    try_all();
    return wanted > seen;
}
