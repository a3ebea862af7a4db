/* assertions: includes cmocka, after the standard headers that it needs but does not include itself. */
#ifndef ASSENT_TESTS_ASSERTIONS_H
#define ASSENT_TESTS_ASSERTIONS_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#endif
