/* memory: the end of a program that has none left, where what it has to do next can be neither refused nor put
 * off. Called by the coordinator's leader, in whose place another node then leads; and by the agent and a
 * participant, which owe an answer to what they were told and find the same work again when they are started.
 */
#ifndef ASSENT_MEMORY_H
#define ASSENT_MEMORY_H

/* Says what there was no memory for, and aborts. The only end of this kind there is: the tests take every other
 * for a mistake. */
_Noreturn void memory_gone(const char *what);

#endif
