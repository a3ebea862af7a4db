/* banks_kit: a test program's kit, and the usual set-up of a test. The program opens and closes the kit. */
#ifndef ASSENT_TESTS_BANKS_KIT_H
#define ASSENT_TESTS_BANKS_KIT_H

#include "tests/lib/kit.h"

static struct kit kit;

static inline int set_up_banks(void **state)
{
    (void)state;
    kit_settle(&kit);
    return 0;
}

#endif
