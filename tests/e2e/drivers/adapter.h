/* adapter: the adapters for C. README.md describes the commands that they execute. */
#ifndef ASSENT_TESTS_DRIVERS_ADAPTER_H
#define ASSENT_TESTS_DRIVERS_ADAPTER_H

/* A world_client. argv[1] names the driver. */
int adapter_run(int argc, char **argv);

#endif
