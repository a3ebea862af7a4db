/* invariant: assertions in the library.
 *
 * The library must not abort its user's process, so release builds compile its objects with NDEBUG. An assert()
 * there is fatal only in test builds. Use INVARIANT() instead if the code after it would do harm. */
#ifndef ASSENT_UTIL_INVARIANT_H
#define ASSENT_UTIL_INVARIANT_H

#include <assert.h>

/* Asserts a condition without side effects, and returns it, so that a release build can take a safe way out. */
#define INVARIANT(condition) (assert(condition), (condition))

#endif
