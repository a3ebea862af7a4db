/* fuzz_names: the MariaDB part of the target. It has its own file because the two drivers' headers conflict. */
#ifndef ASSENT_TESTS_FUZZ_NAMES_H
#define ASSENT_TESTS_FUZZ_NAMES_H

/* Tries `text` as the evidence of a one-phase commit. */
void fuzz_names_receipt(const char *text);

#endif
