/* conf_print: see conf_print.h. */
#include "libtx/shared/util/conf_print.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "libtx/shared/util/conf_value.h"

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

void conf_print_help(const struct conf_key *keys, const char *program, const char *summary,
                     const char *default_file)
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
    print_flag(width, "--sample-config", "print a file with all settings, defaults and ranges, and exit", NULL);
    print_flag(width, "--help", "print this and exit", NULL);
    print_flag(width, "--version", "print the version and exit", NULL);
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

void conf_print_sample(const struct conf_key *keys, const char *program, const char *default_file)
{
    printf("# All settings of %s, as printed by \"%s --sample-config\".\n", program, program);
    if (default_file != NULL)
        printf("# The program reads %s when it starts.\n", default_file);
    printf("# To change a setting, remove the # before its name. Each shows its default or a PLACEHOLDER.\n");
    printf("# " UNITS_SENTENCE "\n");
    for (const struct conf_key *k = keys; k->name != NULL; k++)
        print_setting(k);
}
