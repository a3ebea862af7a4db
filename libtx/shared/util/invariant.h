/* invariant: assertions in the library.
 *
 * The library must not abort its user's process, so release builds compile its objects with NDEBUG. An assert()
 * there is fatal only in test builds. Use INVARIANT() instead if the code after it would do harm, or if the
 * daemons run it too. Only an embedded participant that runs out of memory still aborts (memory.h). */
#ifndef ASSENT_UTIL_INVARIANT_H
#define ASSENT_UTIL_INVARIANT_H

#include <assert.h>
#include <stdbool.h>

/* Asserts a condition without side effects, and returns it, so that a release build can take a safe way out. */
#ifdef NDEBUG
#define INVARIANT(condition) ((condition) || (invariant_report(#condition, __func__), false))
#else
#define INVARIANT(condition) (assert(condition), (condition))
#endif

/* Lets a broken invariant abort this process in a release build too. Call it before any thread starts. */
void invariant_make_fatal(void);
void invariant_report(const char *condition, const char *function);
/* Prints the condition that should have held, and aborts. Only for code of the daemons with no safe way out. */
_Noreturn void invariant_abort(const char *condition, const char *function);

#endif
