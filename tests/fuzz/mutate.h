/* mutate: makes small, reproducible changes to an input, for fuzzing without libFuzzer. */
#ifndef ASSENT_TESTS_MUTATE_H
#define ASSENT_TESTS_MUTATE_H

#include "libtx/shared/util/buf.h"

/*
 * Writes a mutated copy of `from` to `to`, of at most `limit` bytes. `number` determines the mutation, which
 * may insert pieces of `other`.
 */
void mutate(struct buf *to, const struct buf *from, const struct buf *other, uint64_t number, size_t limit);

#endif
