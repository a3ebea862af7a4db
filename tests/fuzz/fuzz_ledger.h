/* fuzz_ledger: ledgers for the fuzz targets. */
#ifndef ASSENT_TESTS_FUZZ_LEDGER_H
#define ASSENT_TESTS_FUZZ_LEDGER_H

#include "coordinator/ledger/ledger.h"
#include "tests/fuzz/fuzz.h"

enum { FUZZ_GROUP = 7 };

/* Checks that the ledger's snapshot survives a round trip byte for byte, and that all lookups work. */
void fuzz_ledger_check(const struct ledger *l);
/* These build a sample ledger with every kind of content, and a log entry with such records. */
struct ledger *fuzz_ledger_sample(void);
void fuzz_ledger_entry(struct buf *entry);
/* Applies an entry. Returns false if it is damaged; the records before the damage are still applied. */
bool fuzz_ledger_apply(struct ledger *l, const void *data, size_t len);

#endif
