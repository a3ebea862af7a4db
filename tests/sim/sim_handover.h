/* sim_handover: the lead moves to a node that programs and agents reach, and only if that stops nobody. */
#ifndef ASSENT_SIM_HANDOVER_H
#define ASSENT_SIM_HANDOVER_H

/* Plays one wrong firewall in some seeds, and repairs it. The agents must be running, and no application. */
void sim_handover_play(unsigned nodes);

#endif
