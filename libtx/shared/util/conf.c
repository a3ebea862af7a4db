/* conf: parses flags and settings files against a program's table, and prints its help and sample file. */
#include "libtx/shared/util/conf.h"

#include <ctype.h>
#include <errno.h>
#include <limits.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/util/conf_line.h"
#include "libtx/shared/util/conninfo.h"
#include "libtx/shared/util/file_error.h"
#include "libtx/shared/util/invariant.h"
#include "libtx/shared/util/secret_file.h"
#include "libtx/shared/util/textfile.h"

/* Converts the text of one setting and stores it in the program's variable. */

struct conf_unit {
    const char *name;
    unsigned long factor;
};

/* Each list ends with NULL and begins with the smallest unit. */
static const struct conf_unit no_units[] = {{"", 1}, {NULL, 0}};
static const struct conf_unit duration_units[] = {{"ms", 1},      {"s", 1000},     {"min", 60000},
                                                  {"h", 3600000}, {"d", 86400000}, {NULL, 0}};
static const struct conf_unit size_units[] = {
    {"", 1}, {"k", 1UL << 10}, {"M", 1UL << 20}, {"G", 1UL << 30}, {NULL, 0}};

/* The units, maximum and error texts of a numeric setting type. */
struct conf_number {
    const struct conf_unit *units;
    unsigned long most;
    const char *what, *examples;
};

static const struct conf_number conf_numbers[] = {
    [CONF_UINT] = {no_units, UINT_MAX, "a number", "write digits only"},
    [CONF_DURATION] = {duration_units, UINT_MAX, "a duration", "write 250ms, 30s, 5min, 24h or 2d"},
    [CONF_SIZE] = {size_units, SIZE_MAX, "a size", "write bytes, or 64k, 16M, 1G"},
};

/* Sets the variable to the value that means "not set": NULL, 0 or false. Frees nothing. */
static void conf_value_clear(const struct conf_key *k)
{
    switch (k->type) {
    case CONF_STRING:
        *(char **)k->target = NULL;
        break;
    case CONF_UINT:
    case CONF_DURATION:
        *(unsigned *)k->target = 0;
        break;
    case CONF_SIZE:
        *(size_t *)k->target = 0;
        break;
    case CONF_BOOL:
        *(bool *)k->target = false;
        break;
    case CONF_EACH:
        break;
    }
}

/* Parses digits and a unit. Returns false if the text is malformed. A number that is too large becomes
 * ULONG_MAX. */
static bool parse_number(const char *text, const struct conf_unit *units, unsigned long *v)
{
    unsigned long n;
    char *unit;

    if (!isdigit((unsigned char)*text)) /* strtoul() would accept blanks and a sign */
        return false;
    n = strtoul(text, &unit, 10);
    while (units->name != NULL && strcmp(units->name, unit) != 0)
        units++;
    if (units->name == NULL)
        return false;
    if (__builtin_mul_overflow(n, units->factor, v))
        *v = ULONG_MAX;
    return true;
}

/* Formats `v` in the largest unit that divides it evenly. */
static void format_number(unsigned long v, const struct conf_unit *units, char out[32])
{
    const struct conf_unit *best = units;

    for (const struct conf_unit *u = units; u->name != NULL && v != 0; u++) {
        if (v % u->factor == 0)
            best = u;
    }
    snprintf(out, 32, "%lu%s", v / best->factor, best->name);
}

const char *conf_value_text(const struct conf_key *k, char number[32])
{
    if (k->type == CONF_EACH)
        return NULL;
    if (k->type == CONF_STRING)
        return *(char **)k->target;
    if (k->type == CONF_BOOL)
        return *(bool *)k->target ? "true" : "false";
    format_number(k->type == CONF_SIZE ? *(size_t *)k->target : *(unsigned *)k->target,
                  conf_numbers[k->type].units, number);
    return number;
}

static unsigned long largest_value(const struct conf_key *k)
{
    unsigned long most = conf_numbers[k->type].most;

    return k->max != 0 && k->max < most ? k->max : most;
}

static void format_range(const struct conf_key *k, char out[CONF_RANGE_SIZE])
{
    char from[32], to[32];

    format_number(k->min, conf_numbers[k->type].units, from);
    format_number(largest_value(k), conf_numbers[k->type].units, to);
    snprintf(out, CONF_RANGE_SIZE, "%s to %s", from, to);
}

bool conf_value_range(const struct conf_key *k, char out[CONF_RANGE_SIZE])
{
    if (k->type == CONF_STRING || k->type == CONF_EACH)
        return false;
    if (k->type == CONF_BOOL)
        snprintf(out, CONF_RANGE_SIZE, "true or false");
    else
        format_range(k, out);
    return true;
}

static int read_number(const struct conf_key *k, const char *text, unsigned long *v, struct tx_error *e)
{
    const struct conf_number *type = &conf_numbers[k->type];
    char range[CONF_RANGE_SIZE];

    if (!parse_number(text, type->units, v))
        return err_set(e, TX_EINVAL, "\"%.60s\" is not %s; %s", text, type->what, type->examples);
    if (*v >= k->min && *v <= largest_value(k))
        return 0;
    format_range(k, range);
    return err_set(e, TX_EINVAL, "\"%.60s\" is out of range; it may be %s", text, range);
}

static int read_bool(const char *text, bool *v, struct tx_error *e)
{
    static const char *const yes[] = {"true", "on", "yes", "1"}, *const no[] = {"false", "off", "no", "0"};

    for (size_t i = 0; i < sizeof yes / sizeof *yes; i++) {
        if (strcasecmp(text, yes[i]) == 0 || strcasecmp(text, no[i]) == 0) {
            *v = strcasecmp(text, yes[i]) == 0;
            return 0;
        }
    }
    return err_set(e, TX_EINVAL, "\"%.60s\" is neither on nor off; write true, false, on, off, yes or no",
                   text);
}

static int set_string(char **target, const char *text, struct tx_error *e)
{
    char *copy = strdup(text);

    if (copy == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    free(*target);
    *target = copy;
    return 0;
}

int conf_value_set(const struct conf_key *k, const char *rest, const char *text, struct tx_error *e)
{
    unsigned long v = 0;
    int rc;

    switch (k->type) {
    case CONF_STRING:
        return set_string(k->target, text, e);
    case CONF_BOOL:
        return read_bool(text, k->target, e);
    case CONF_EACH:
        return k->each(k->target, rest, text, e);
    case CONF_UINT:
    case CONF_DURATION:
    case CONF_SIZE:
        break;
    }
    rc = read_number(k, text, &v, e);
    if (rc == 0 && k->type == CONF_SIZE)
        *(size_t *)k->target = v;
    else if (rc == 0)
        *(unsigned *)k->target = (unsigned)v;
    return rc;
}

/* Describes a program's table of settings on standard output. */

enum { FLAG_SIZE = 128 };

#define UNITS_SENTENCE "Write times as 250ms, 30s, 5min, 24h or 2d, and sizes as 64k, 16M or 1G."

static const char *argument_of(const struct conf_key *k)
{
    static const char *const by_type[] = {
        [CONF_STRING] = "TEXT", [CONF_UINT] = "N",      [CONF_DURATION] = "TIME",
        [CONF_SIZE] = "SIZE",   [CONF_BOOL] = "on|off", [CONF_EACH] = "VALUE",
    };

    return k->argument != NULL ? k->argument : by_type[k->type];
}

/* Writes the flag as in --help, and returns its length. */
static int format_flag(const struct conf_key *k, char *out, size_t size)
{
    if (k->type == CONF_EACH)
        return snprintf(out, size, "--%sNAME=%s", k->name, argument_of(k));
    return snprintf(out, size, "--%s %s", k->name, argument_of(k));
}

static void print_flag(int width, const char *flag, const char *help, const char *initial)
{
    printf("  %-*s  %s", width, flag, help);
    if (initial != NULL && initial[0] != '\0')
        printf(" [%s]", initial);
    printf("\n");
}

static int widest_flag(const struct conf_key *keys)
{
    char flag[FLAG_SIZE];
    int width = (int)strlen("--sample-config");

    for (const struct conf_key *k = keys; k->name != NULL; k++) {
        int n = format_flag(k, flag, sizeof flag);

        width = n > width ? n : width;
    }
    return width;
}

/* Prints the text of --help. The arguments are those of conf_load(). */
static void conf_print_help(const struct conf_key *keys, const char *program, const char *summary,
                            const char *default_file, bool has_check)
{
    char flag[FLAG_SIZE];
    int width = widest_flag(keys);

    printf("Usage: %s [--FLAG VALUE]...\n\n%s\n\n", program, summary);
    printf("A file takes the same names, one \"name = value\" per line. A flag overrides the file.\n");
    printf(UNITS_SENTENCE " Defaults are in [brackets].\n\n");
    for (const struct conf_key *k = keys; k->name != NULL; k++) {
        (void)format_flag(k, flag, sizeof flag);
        print_flag(width, flag, k->help, k->initial);
    }
    print_flag(width, "--config FILE", "read settings from this file", default_file);
    if (has_check)
        print_flag(width, "--check", "check the settings and their files, print the values, and exit", NULL);
    print_flag(width, "--sample-config", "print a file with all settings, defaults and ranges, and exit", NULL);
    print_flag(width, "--help", "print this and exit", NULL);
    print_flag(width, "--version", "print the version and exit", NULL);
    printf("\n" CONF_REPORT_BUGS);
}

/* Prints the help as a sentence, and the default below it. */
static void print_meaning(const struct conf_key *k)
{
    const char *derived = strstr(k->help, " [");
    int length = derived != NULL ? (int)(derived - k->help) : (int)strlen(k->help);

    printf("\n# %c%.*s.\n", toupper((unsigned char)k->help[0]), length - 1, k->help + 1);
    if (derived != NULL)
        printf("# Default: %.*s\n", (int)strcspn(derived + 2, "]"), derived + 2);
    else if (k->initial == NULL)
        printf("# Default: not set\n");
}

static void print_setting(const struct conf_key *k)
{
    char range[CONF_RANGE_SIZE];

    print_meaning(k);
    if (conf_value_range(k, range))
        printf("# Range: %s\n", range);
    printf("#%s%s = %s\n", k->name, k->type == CONF_EACH ? "NAME" : "",
           k->initial != NULL ? k->initial : argument_of(k));
}

/* Prints a configuration file in which every setting is commented out, with its meaning, default and range. The
 * installed sample files and the manual's tables are generated from this text. */
static void conf_print_sample(const struct conf_key *keys, const char *program, const char *default_file)
{
    printf("# All settings of %s, as printed by \"%s --sample-config\".\n", program, program);
    if (default_file != NULL)
        printf("# The program reads %s when it starts.\n", default_file);
    printf("# To change a setting, remove the # before its name. Each shows its default or a PLACEHOLDER.\n");
    printf("# " UNITS_SENTENCE "\n");
    for (const struct conf_key *k = keys; k->name != NULL; k++)
        print_setting(k);
}

/* The state of one load */

/* One setting from a flag or a line of the file, with its row in the table. */
struct conf_entry {
    const struct conf_key *key;
    char *rest;        /* CONF_EACH: the part after the dot; else NULL; owned */
    const char *value; /* borrowed; for a file's entry it is valid only while its line is read */
    unsigned line;     /* the line number in the file; 0 for a flag */
};

struct conf_entries {
    struct conf_entry *items; /* owned */
    size_t n;
};

struct conf_run {
    const struct conf_key *keys;
    const char *program, *summary, *default_file;
    bool is_reload;
    bool *is_check;   /* NULL: the program has no --check */
    bool is_option;   /* the rules of conf_read_option() apply */
    const char *file; /* the path given with --config, or NULL */
    struct conf_entries flags;
    struct conf_entries lines; /* the file's settings so far, to detect duplicates */
    int fd;                    /* the file's descriptor, while it is being read */
    struct tx_error *e;
};

/* Looking up a setting by its name */

/* Flags may use - instead of _. */
static bool same_letter(char want, char have, bool is_flag)
{
    return want == have || (is_flag && want == '_' && have == '-');
}

/* Whether the key is only the beginning of a name, such as "resource.". */
static bool is_prefix_key(const struct conf_key *k)
{
    return k->name[strlen(k->name) - 1] == '.';
}

static bool name_matches(const struct conf_key *k, const char *name, size_t n, bool is_flag)
{
    size_t want = strlen(k->name);

    if (is_prefix_key(k) ? n <= want : n != want)
        return false;
    for (size_t i = 0; i < want; i++) {
        if (!same_letter(k->name[i], name[i], is_flag))
            return false;
    }
    return true;
}

static size_t min3(size_t a, size_t b, size_t c)
{
    size_t m = a < b ? a : b;

    return m < c ? m : c;
}

/* Returns the Levenshtein distance of two names, or SIZE_MAX if `b` is too long. */
static size_t edit_distance(const char *a, size_t n_a, const char *b, size_t n_b)
{
    size_t row[64];

    if (n_b >= sizeof row / sizeof *row)
        return SIZE_MAX;
    for (size_t j = 0; j <= n_b; j++)
        row[j] = j;
    for (size_t i = 1; i <= n_a; i++) {
        size_t diagonal = row[0];

        row[0] = i;
        for (size_t j = 1; j <= n_b; j++) {
            size_t above = row[j];

            row[j] =
                min3(above + 1, row[j - 1] + 1, diagonal + (same_letter(b[j - 1], a[i - 1], true) ? 0 : 1));
            diagonal = above;
        }
    }
    return row[n_b];
}

/* Returns the key that was probably meant, or NULL. For a CONF_EACH key such as "resource.", compares only the
 * part up to the dot. */
static const struct conf_key *closest_key(const struct conf_run *c, const char *name, size_t n)
{
    const struct conf_key *best = NULL;
    size_t best_distance = 1 + n / 4;
    const char *dot = memchr(name, '.', n);

    for (const struct conf_key *k = c->keys; k->name != NULL; k++) {
        size_t compared = is_prefix_key(k) && dot != NULL ? (size_t)(dot - name) + 1 : n;
        size_t distance = edit_distance(name, compared, k->name, strlen(k->name));

        if (distance <= best_distance && (best == NULL || distance < best_distance)) {
            best = k;
            best_distance = distance;
        }
    }
    return best;
}

/* Returns the other daemon if the name is one of its keys that resemble a key of this daemon; else NULL. */
static const char *other_daemon(const struct conf_run *c, const char *name, size_t n)
{
    static const struct {
        const char *program, *key, *owner;
    } lookalikes[] = {
        {"txcoordd", "idle_timeout", "txagentd"},     {"txcoordd", "stop_timeout", "txagentd"},
        {"txcoordd", "resource.", "txagentd"},        {"txagentd", "vote_timeout", "txcoordd"},
        {"txagentd", "max_transactions", "txcoordd"},
    };

    for (size_t i = 0; i < sizeof lookalikes / sizeof *lookalikes; i++) {
        const struct conf_key key = {.name = lookalikes[i].key, .type = CONF_EACH};

        if (strcmp(c->program, lookalikes[i].program) == 0 && name_matches(&key, name, n, true))
            return lookalikes[i].owner;
    }
    return NULL;
}

static int unknown_key(const struct conf_run *c, const char *name, size_t n, bool is_flag)
{
    const struct conf_key *meant = closest_key(c, name, n);
    const char *what = is_flag ? "flag" : "key", *dashes = is_flag ? "--" : "";
    const char *owner = other_daemon(c, name, n);
    int shown = n > 60 ? 60 : (int)n;

    if (owner != NULL)
        return err_set(c->e, TX_EINVAL, "unknown %s \"%s%.*s\"; it is a setting of %s", what, dashes, shown,
                       name, owner);
    if (meant == NULL)
        return err_set(c->e, TX_EINVAL, "unknown %s \"%s%.*s\"; %s --help lists them", what, dashes, shown,
                       name, c->program);
    return err_set(c->e, TX_EINVAL, "unknown %s \"%s%.*s\"; did you mean \"%s%s%s\"?", what, dashes, shown,
                   name, dashes, meant->name, is_prefix_key(meant) ? "NAME" : "");
}

/* Finds the key for the n bytes at `name`. The caller must free entry->rest. */
static int find_key(const struct conf_run *c, const char *name, size_t n, bool is_flag,
                    struct conf_entry *entry)
{
    const struct conf_key *k = c->keys;

    while (k->name != NULL && !name_matches(k, name, n, is_flag))
        k++;
    if (k->name == NULL)
        return unknown_key(c, name, n, is_flag);
    entry->key = k;
    if (!is_prefix_key(k))
        return 0;
    entry->rest = strndup(name + strlen(k->name), n - strlen(k->name));
    return entry->rest != NULL ? 0 : err_set(c->e, TX_ENOMEM, "out of memory");
}

static bool same_setting(const struct conf_entry *a, const struct conf_entry *b)
{
    return a->key == b->key && (a->rest == NULL || strcmp(a->rest, b->rest) == 0);
}

/* lists of entries */

/* Appends the entry. Takes ownership of entry->rest, even on failure. */
static int entries_take(struct conf_entries *list, const struct conf_entry *entry, struct tx_error *e)
{
    struct conf_entry *items = reallocarray(list->items, list->n + 1, sizeof *items);

    if (items == NULL) {
        free(entry->rest);
        return err_set(e, TX_ENOMEM, "out of memory");
    }
    list->items = items;
    list->items[list->n++] = *entry;
    return 0;
}

/* Returns the first entry from index `from` on with the same key; NULL if there is none. */
static const struct conf_entry *entries_find(const struct conf_entries *list, size_t from,
                                             const struct conf_entry *entry)
{
    for (size_t i = from; i < list->n; i++) {
        if (same_setting(&list->items[i], entry))
            return &list->items[i];
    }
    return NULL;
}

static void entries_release(struct conf_entries *list)
{
    for (size_t i = 0; i < list->n; i++)
        free(list->items[i].rest);
    free(list->items);
}

/* Reading flags */

/* Sets *value to the value of the flag at argv[*at]: the text after its =, or else the next argument. In the
 * second case it advances *at. */
static int flag_value(const struct conf_run *c, int argc, char **argv, int *at, const char **value)
{
    char *equals = strchr(argv[*at], '=');

    if (equals != NULL) {
        *value = equals + 1;
        return 0;
    }
    if (*at + 1 >= argc || (!c->is_option && strncmp(argv[*at + 1], "--", 2) == 0))
        return err_set(c->e, TX_EINVAL, "%s needs a value", argv[*at]);
    *value = argv[++*at];
    return 0;
}

/* Finds the key and the value of the flag at argv[*at]. The caller must free entry->rest, also after an error.
 */
static int parse_flag(const struct conf_run *c, int argc, char **argv, int *at, struct conf_entry *entry)
{
    const char *word = argv[*at];
    size_t n = strcspn(word, "=");
    int rc;

    if (strncmp(word, "--", 2) != 0 || n == 2 || strcspn(word, ":@;") < n)
        return err_set(c->e, TX_EINVAL, "\"%.*s\" is not a flag; %s --help lists them",
                       secret_free_length(word), word, c->program);
    rc = find_key(c, word + 2, n - 2, true, entry);
    if (rc != 0)
        return rc;
    if (!c->is_option || entry->key->type != CONF_BOOL)
        return flag_value(c, argc, argv, at, &entry->value);
    entry->value = "on";
    return word[n] == '=' ? err_set(c->e, TX_EINVAL, "--%s takes no value", entry->key->name) : 0;
}

static int apply_option(const struct conf_entry *option, struct tx_error *e)
{
    const char *value = option->value;
    size_t digits = strspn(value, "0123456789");
    char seconds[32];
    int rc;

    if (option->key->type == CONF_DURATION && digits > 0 && value[digits] == '\0' &&
        snprintf(seconds, sizeof seconds, "%ss", value) < (int)sizeof seconds)
        value = seconds;
    rc = conf_value_set(option->key, option->rest, value, e);
    return rc == 0 ? 0 : err_wrap(e, rc, "--%s", option->key->name);
}

int conf_read_option(const struct conf_key *keys, const char *command, int argc, char **argv, int *at,
                     struct tx_error *e)
{
    const struct conf_run c = {.keys = keys, .program = command, .is_option = true, .e = e};
    struct conf_entry entry = {0};
    int rc = parse_flag(&c, argc, argv, at, &entry);

    if (rc == 0)
        rc = apply_option(&entry, e);
    free(entry.rest);
    return rc;
}

static int read_flag(struct conf_run *c, int argc, char **argv, int *at)
{
    struct conf_entry entry = {0};
    int rc;

    if (strcmp(argv[*at], "--config") == 0 || strncmp(argv[*at], "--config=", strlen("--config=")) == 0)
        return flag_value(c, argc, argv, at, &c->file);
    rc = parse_flag(c, argc, argv, at, &entry);
    if (rc != 0) {
        free(entry.rest);
        return rc;
    }
    return entries_take(&c->flags, &entry, c->e);
}

/* Handles --help, -h, --sample-config and --version. Returns false for any other flag. */
static bool print_if_asked(const struct conf_run *c, const char *flag)
{
    if (strcmp(flag, "--help") == 0 || strcmp(flag, "-h") == 0)
        conf_print_help(c->keys, c->program, c->summary, c->default_file, c->is_check != NULL);
    else if (strcmp(flag, "--sample-config") == 0)
        conf_print_sample(c->keys, c->program, c->default_file);
    else if (strcmp(flag, "--version") == 0)
        printf("%s %s\n", c->program, TX_VERSION);
    else
        return false;
    return true;
}

/* Exits, with a failure if the output could not be written. A sample is usually redirected to a file, and a
 * full disk must not look like success. */
static _Noreturn void exit_after_printing(const char *program)
{
    if (fflush(stdout) == 0 && !ferror(stdout))
        exit(EXIT_SUCCESS);
    fprintf(stderr, "%s: cannot write to standard output: %s\n", program, strerror(errno));
    exit(EXIT_FAILURE);
}

static int read_flags(struct conf_run *c, int argc, char **argv)
{
    int rc = 0;

    for (int i = 1; i < argc && rc == 0; i++) {
        if (print_if_asked(c, argv[i]))
            exit_after_printing(c->program);
        if (c->is_check != NULL && strcmp(argv[i], "--check") == 0)
            *c->is_check = true;
        else
            rc = read_flag(c, argc, argv, &i);
    }
    return rc;
}

/* Refuses passwords, because every user can see the arguments of all processes. */
static int apply_flag(const struct conf_run *c, const struct conf_entry *f)
{
    if (secret_within(f->value))
        return err_set(
            c->e, TX_EINVAL,
            "every user of this machine can see a password in a flag; name a file (password_file=…), set "
            "PGPASSWORD or MYSQL_PWD, or write it into the --config file, with mode 0600");
    return conf_value_set(f->key, f->rest, f->value, c->e);
}

static int apply_flags(const struct conf_run *c)
{
    for (size_t i = 0; i < c->flags.n; i++) {
        const struct conf_entry *f = &c->flags.items[i];
        int rc;

        if (entries_find(&c->flags, i + 1, f) != NULL)
            continue; /* if a flag is given twice, the last one counts */
        rc = apply_flag(c, f);
        if (rc != 0)
            return err_wrap(c->e, rc, "--%s%s", f->key->name, f->rest != NULL ? f->rest : "");
    }
    return 0;
}

/* Reading the settings file */

/* Checks the key, refuses duplicates, and stores the value unless there is a flag for the same key. */
static int apply_entry(struct conf_run *c, const char *name, const char *value, unsigned line)
{
    struct conf_entry entry = {.value = value, .line = line};
    const struct conf_entry *before;
    int rc = find_key(c, name, strlen(name), false, &entry);

    if (rc != 0)
        return rc;
    before = entries_find(&c->lines, 0, &entry);
    if (before != NULL) {
        free(entry.rest);
        return err_set(c->e, TX_EINVAL, "\"%.60s\" is set in line %u already", name, before->line);
    }
    if (secret_within(value) && secret_file_check(c->fd, c->e) != TX_OK)
        rc = TX_EINVAL;
    else if (entries_find(&c->flags, 0, &entry) == NULL)
        rc = conf_value_set(entry.key, entry.rest, value, c->e);
    if (rc != 0) {
        free(entry.rest);
        return err_wrap(c->e, rc, "%.60s", name);
    }
    return entries_take(&c->lines, &entry, c->e);
}

static int apply_line(void *arg, char *text, unsigned line, struct tx_error *e)
{
    char *name, *value;
    int rc = conf_line_split(text, &name, &value, e);

    return rc != TX_OK || name == NULL ? rc : apply_entry(arg, name, value, line);
}

static int apply_file(struct conf_run *c)
{
    const char *path = c->file != NULL ? c->file : c->default_file;
    FILE *f;
    int rc;

    if (path == NULL)
        return 0;
    if (c->is_reload && textfile_check_rereadable(path, c->e) != TX_OK)
        return TX_EINVAL;
    f = fopen(path, "re");
    if (f == NULL && c->file == NULL && errno == ENOENT)
        return 0;
    if (f == NULL)
        return err_set(c->e, TX_EINVAL, "%s: %s", path, file_error_text(path, errno));
    c->fd = fileno(f);
    rc = textfile_each_line(f, path, apply_line, c, c->e);
    fclose(f);
    /* An unreadable file gets the same code as one that cannot be opened: the --config setting is wrong. */
    if (rc == TX_EIO)
        c->e->code = rc = TX_EINVAL;
    return rc;
}

/* Loading */

static int apply_defaults(const struct conf_run *c)
{
    for (const struct conf_key *k = c->keys; k->name != NULL; k++) {
        int rc;

        conf_value_clear(k);
        if (k->initial == NULL || k->type == CONF_EACH)
            continue;
        rc = conf_value_set(k, NULL, k->initial, c->e);
        (void)INVARIANT(rc != TX_EINVAL); /* the program's own table is wrong */
        if (rc != 0)
            return rc;
    }
    return 0;
}

static int apply_all(struct conf_run *c, int argc, char **argv)
{
    int rc = apply_defaults(c);

    if (rc == 0)
        rc = read_flags(c, argc, argv);
    if (rc == 0)
        rc = apply_file(c);
    if (rc == 0)
        rc = apply_flags(c);
    entries_release(&c->flags);
    entries_release(&c->lines);
    return rc;
}

int conf_load(const struct conf_key *keys, const char *program, const char *summary, const char *default_file,
              int argc, char **argv, struct tx_error *e)
{
    return conf_load_daemon(keys, program, summary, default_file, argc, argv, NULL, e);
}

int conf_load_daemon(const struct conf_key *keys, const char *program, const char *summary,
                     const char *default_file, int argc, char **argv, bool *is_check, struct tx_error *e)
{
    struct conf_run c = {
        .keys = keys, .program = program, .summary = summary, .default_file = default_file, .e = e};

    c.is_check = is_check;
    return apply_all(&c, argc, argv);
}

int conf_reload(const struct conf_key *keys, const char *program, const char *default_file, int argc,
                char **argv, struct tx_error *e)
{
    struct conf_run c = {.keys = keys,
                         .program = program,
                         .summary = "",
                         .default_file = default_file,
                         .is_reload = true,
                         .e = e};

    return apply_all(&c, argc, argv);
}

void conf_release(const struct conf_key *keys)
{
    for (const struct conf_key *k = keys; k->name != NULL; k++) {
        if (k->type != CONF_STRING)
            continue;
        free(*(char **)k->target);
        *(char **)k->target = NULL;
    }
}
