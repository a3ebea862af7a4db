/* conf_print: describes a program's table of settings on standard output. */
#ifndef ASSENT_CONF_PRINT_H
#define ASSENT_CONF_PRINT_H

#include "libtx/shared/util/conf.h"

/* Prints the text of --help. The arguments are those of conf_load(). */
void conf_print_help(const struct conf_key *keys, const char *program, const char *summary,
                     const char *default_file);

/* Prints a configuration file in which every setting is commented out, with its meaning, default and range. The
 * installed sample files and the manual's tables are generated from this text. */
void conf_print_sample(const struct conf_key *keys, const char *program, const char *default_file);

#endif
