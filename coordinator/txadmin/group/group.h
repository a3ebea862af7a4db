/* group: setup --group and setup --join, which give each of three or five machines a coordinator and an agent.
 *
 * Both can be interrupted and repeated. Each file calls only setup/, and the files below it here:
 *
 *   invite.c     --group: prepares this machine, and writes a folder for each other one
 *   join.c       --join: installs such a folder, and completes the group
 *   save.c       --save: writes a member's own folder, or only describes the member
 *   replace.c    --replace: numbers the new node, and removes its predecessor
 *   stale.c      compares a folder's databases with the group's
 *   install.c    writes the files of a machine that joins
 *   roster.c     gives each machine its number and keys
 *   clone.c      refuses a copy of a member's machine
 *   members.c    what the running group reports, and which of its ports are open
 *   restart.c    whether a daemon must restart to see its files
 *   folder.c     writes and reads a folder, which another user owns
 *   own.c        the settings and files that return only to the same machine
 *   carry.c      the settings and files that travel to other machines
 *   passwords.c  tests a password before it replaces another
 *   reach.c      whether other machines could reach a database
 *   place.c      this machine's addresses
 *   keys_file.c  edits the keys file
 *   machines.c   the list of machines
 *
 * Functions that return an int leave their error in `e`. Those that return an exit status have printed it. */
#ifndef ASSENT_TXADMIN_GROUP_GROUP_H
#define ASSENT_TXADMIN_GROUP_GROUP_H

#include "coordinator/txadmin/txadmin.h"

enum exit_status group_invite(const struct arguments *a);
enum exit_status group_join(const struct arguments *a);
enum exit_status group_save(const struct arguments *a);

#endif
