/* main: reads txadmin's arguments, and runs a command from its table. */
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/txadmin/commands/commands.h"
#include "coordinator/txadmin/commands/short_id.h"
#include "coordinator/txadmin/credentials.h"
#include "coordinator/txadmin/dev/dev.h"
#include "coordinator/txadmin/doctor/doctor.h"
#include "coordinator/txadmin/exec/exec.h"
#include "coordinator/txadmin/exec/plan.h"
#include "coordinator/txadmin/group/group.h"
#include "coordinator/txadmin/group_env.h"
#include "coordinator/txadmin/output.h"
#include "coordinator/txadmin/restore/restore.h"
#include "coordinator/txadmin/setup/setup.h"
#include "libtx/libtx.h"
#include "libtx/shared/db/kind.h"
#include "libtx/shared/net/keys.h"
#include "libtx/shared/protocol/node_number.h"
#include "libtx/shared/util/conf.h"
#include "libtx/shared/util/standard_fds.h"

struct command {
    const char *name, *operands; /* printed in the usage text */
    int min_operands, max_operands;
    const char *options; /* names of the options that this command takes besides the general ones, each followed
                            by a blank */
    const char *summary;
    enum exit_status (*run)(const struct arguments *a);
    const char *help;
};

static enum exit_status cmd_setup(const struct arguments *a)
{
    if (a->setup.save)
        return group_save(a);
    if (a->setup.join != NULL || a->setup.replace)
        return group_join(a);
    return a->setup.group != NULL ? group_invite(a) : setup_single_node(a);
}

static const struct command commands[] = {
    {"dev", "[NAME=URL...]", 0, SETUP_DATABASE_LIMIT, "env listen agent-listen http-listen ",
     "run everything for development, until Ctrl-C", cmd_dev,
     "Starts a coordinator and an agent, prints how to connect, and shows each transaction. It needs no root.\n"
     "Without URLs it also starts two scratch PostgreSQL servers. With URLs it says what those databases "
     "lack.\n"
     "It takes free ports from 7601 on, and removes its files from TMPDIR when it stops.\n"
     "\n"
     "txadmin dev\n"
     "txadmin dev orders=postgresql://app:secret@localhost/orders jobs=redis://localhost\n"
     "eval \"$(txadmin dev --env)\"   # in another terminal"},
    {"setup", "", 0, 0,
     "group join replace save database applications admin print-sql regrant tls directory listen "
     "peer-listen agent-listen ",
     "set up a node or a group on this machine", cmd_setup,
     "Prepares your databases, creates keys and settings in /etc/assent, starts a coordinator and an agent,\n"
     "and runs doctor. On a terminal it asks for what is missing. Run it again to add a database.\n"
     "With --group it also writes a folder for each other machine. Copy that there, and give it to --join.\n"
     "Repeat both after an interruption, or to spread a new database.\n"
     "--tls alone restarts both daemons in that mode, which matters only with tls_ca.\n"
     "\n"
     "sudo txadmin setup --applications app --database 'bank_a postgresql host=localhost dbname=bank'\n"
     "sudo txadmin setup --database 'jobs redis host=localhost'\n"
     "\n"
     "sudo txadmin setup --group m1,m2,m3 --applications app --database 'a postgresql host=db1 dbname=bank'\n"
     "scp -r /etc/assent/join/m2 m2:join\n"
     "sudo txadmin setup --join join   # on m2; likewise m3\n"
     "\n"
     "sudo txadmin setup --save                # on m2; keep /etc/assent/join/m2 elsewhere, as a secret\n"
     "sudo txadmin setup --join m2 --replace   # on a blank machine with the name m2"},
    {"exec", "--on LIST -c STATEMENT|-f FILE ...", 0, OPERAND_LIMIT, "on command file value role dry-run ",
     "run statements or scripts in one transaction", cmd_exec,
     "All steps commit, or none does. They run in order, each on its resources in parallel. Ctrl-C rolls\n"
     "back, and so does --timeout, which is 1min here. It needs a key with the role client.\n"
     "A script may have its own BEGIN and COMMIT. Its Down part is skipped or refused.\n"
     "Exit status 0 means committed, 7 unknown, and 1 to 5 that nothing is committed.\n"
     "\n"
     "# The division fails if the account is missing. An UPDATE alone would not.\n"
     "add='WITH changed AS (UPDATE accounts SET balance = balance + $2 WHERE id = $1 RETURNING id)\n"
     "     SELECT 1 / count(*) AS found FROM changed'\n"
     "txadmin exec --on bank_a -c \"$add\" --value 1 --value -10 \\\n"
     "             --on bank_b -c \"$add\" --value 1 --value 10\n"
     "txadmin exec --role app --on shard1 -f add-column.sql --on shard2 -f add-column.sql"},
    {"status", "", 0, 0, "", "show the state of the coordinator, its log and recovery", cmd_status,
     "Each node reports its own state. Only the leader counts resources and branches in doubt."},
    {"transactions", "", 0, 0, "in-doubt older resource all limit ", "list unfinished transactions",
     cmd_transactions,
     "Lists transactions that are preparing, staged, in doubt, or decided but unfinished, and heuristic\n"
     "outcomes. --all adds finished transactions that their application has not acknowledged yet.\n"
     "Transactions that are still open appear when they are older than deadlock_timeout."},
    {"show", "ID|NAME", 1, 1, "", "show a transaction's branches, locks, waiters and next step", cmd_show,
     "Asks the agents which locks each branch holds and which sessions wait for them.\n"
     "For a Redis branch it lists the commands and their keys, without the values.\n"
     "A finished transaction comes from the history. NAME is the name that its application gave it.\n"
     "ID may be the unique beginning or end of an id. In resolve and forget it must include the\n"
     "third field; if that is 1, the last six characters are enough."},
    {"history", "", 0, 0, "since until resource application name id limit ",
     "list the decided transactions, the newest first", cmd_history,
     "The coordinators keep their decisions for up to seven days. The last lines say which period that\n"
     "covers, and name any gap. A transaction that is not listed may still have committed: a commit in\n"
     "one database is not logged. With --json, each transaction is one line, and the last line has the "
     "period.\n"
     "\n"
     "txadmin history --limit 20\n"
     "txadmin history --resource bank_a --since 2h\n"
     "txadmin history --name 'order 4711' --json"},
    {"missing", "RESOURCE", 1, 1, "since until ", "list the committed transactions that a server lacks",
     cmd_missing,
     "Use it after a restore or a failover. An agent checks each commit in the history against the server.\n"
     "\n"
     "missing            the server does not have it, so redo its changes there\n"
     "still prepared     resolve it, and do not redo it\n"
     "cannot be proved   look for its changes in the database, and redo them only if they are not there\n"
     "\n"
     "A transaction stays listed after you have redone it, so work from one saved list.\n"
     "Most commits in one database are not logged, and so are not listed.\n"
     "The exit status is 3 if it lists a transaction, or if the history has a gap.\n"
     "\n"
     "txadmin missing bank_b --since '2026-01-31 02:00' --json > missing.jsonl"},
    {"deadlocks", "", 0, 0, "limit ", "list the latest deadlocks across databases", cmd_deadlocks,
     "The first row of a deadlock is its victim. Each row waits for the next, and the last for the first.\n"
     "Only operators see the statements. A new leader starts with an empty list."},
    {"resources", "", 0, 0, "limit ", "list databases and services, and the agents that serve them",
     cmd_resources, "IN DOUBT counts the branches that are prepared there and not finished."},
    {"resource", "ACTION ...", 1, 4, "limit yes ", "define, drain and test resources", cmd_resource,
     "resource list                         same as txadmin resources\n"
     "resource add NAME KIND [\"SETTINGS\"]   define a resource; agents with --serve NAME open it\n"
     "                                      KIND is " KIND_DATABASE_LIST ", service or jms\n"
     "resource alter NAME \"SETTINGS\"        replace all its settings; agents reopen it\n"
     "resource remove NAME                  remove it; agents close it\n"
     "resource drain NAME                   refuse new branches, wait for the others, and disconnect\n"
     "resource resume NAME                  end a drain\n"
     "resource abandon NAME                 give up its unfinished branches, because it is lost for good\n"
     "resource accept NAME                  keep its server, although doctor says that it lacks commits\n"
     "resource test NAME                    let its agents test it; exit status 3 if a check fails\n"
     "\n"
     "SETTINGS is one argument, such as \"host=db1 dbname=bank user=assent_agent\"; see txagentd(8).\n"
     "It must not contain a password: name a file on the agent's machine with password_file=FILE."},
    {"sessions", "", 0, 0, "limit ", "list the sessions of applications", cmd_sessions,
     "SILENT is the time since the application's last message. When it reaches the session's timeout,\n"
     "the session expires and its undecided transactions are rolled back."},
    {"resolve", "ID [commit|abort|rollback]", 0, 2, "all proven yes ", "decide a transaction in doubt by hand",
     cmd_resolve,
     "resolve ID commit|abort   decide it yourself; rollback means abort\n"
     "resolve ID                follow the advice of txadmin show\n"
     "resolve --all             decide every transaction that is left to an operator, if the history,\n"
     "                          a branch or an agent proves its decision; exit status 3 if some remain\n"
     "resolve --all --json      only print the plan; add --yes to carry it out\n"
     "\n"
     "Use it if an application will not come back in time, or after a restore. It asks before it acts.\n"
     "It refuses a transaction that is already decided, or that its application is committing.\n"
     "Abort also ends open remote branches. Commit splits the transaction if a branch was never prepared."},
    {"forget", "ID", 0, 1, "all yes ", "drop a heuristic outcome after you have repaired the data", cmd_forget,
     "forget ID      drop one outcome\n"
     "forget --all   drop all outcomes in which every branch has followed the decision\n"
     "\n"
     "A heuristic outcome stays on the list until you forget it. The command asks before it acts."},
    {"lock", "NAME -- COMMAND...", 1, 1, "shared wait nonblock conflict-exit-code lease ",
     "run a command under a lock", cmd_lock,
     "Waits for the lock, runs COMMAND with the fencing token in ASSENT_LOCK_TOKEN, and exits with its\n"
     "status. Passes signals on. If the lock is lost, it ends COMMAND and exits with 6.\n"
     "It needs a key with the role client."},
    {"locks", "[NAME]", 0, 1, "limit ", "list the owners and waiters of locks", cmd_locks,
     "Waiters are listed in the order in which they get the lock. An owner is \"finishing\" if it is a\n"
     "decided transaction with unfinished branches."},
    {"unlock", "NAME", 1, 1, "yes ", "break a lock", cmd_unlock,
     "Takes the lock from its owners, whose transactions are then rolled back at their commit.\n"
     "A transaction that is already decided keeps the lock until its branches are finished.\n"
     "The command asks before it acts."},
    {"doctor", "", 0, 0, "", "find problems and say how to fix them", cmd_doctor,
     "Checks the coordinators and, through the agents, the settings of each resource.\n"
     "The exit status is 3 if there are errors, and 0 if there are only warnings."},
    {"backup", "FILE", 1, 1, "previous salvage ", "save the group's state to a file", cmd_backup,
     "If a majority of the nodes lose their data, txadmin restore rebuilds the group. Decisions made\n"
     "after the backup are missing then, so read the manual's operations/recover.md first.\n"
     "It needs a leader, and refuses to replace a newer backup or one of another group.\n"
     "If FILE is -, the backup goes to standard output. It is complete only if the exit status is 0."},
    {"restore", "[BACKUP...]", 0, OPERAND_LIMIT - 1, "lost folder dry-run finish yes directory ",
     "recover a group that has lost a majority of its machines", cmd_restore,
     "Run it once on each machine, on a survivor first. The first run restores the newest ledger: the\n"
     "survivor's log, the machine's daily backup, or a BACKUP, which is a file or a directory of them.\n"
     "It needs --lost, with which you confirm that those machines stay off for good. The other runs join.\n"
     "With --yes you confirm that lost machines that are up have no data, and no other backups.\n"
     "It restarts no agent, deletes no data, never restores twice, and goes on if you repeat it.\n"
     "The exit status is 3 if it leaves something to you. See the manual's operations/recover.md.\n"
     "\n"
     "sudo txadmin restore --lost m1,m2        # on the survivor m3\n"
     "sudo txadmin restore --folder saved      # on the blank m1, with its folder; likewise m2\n"
     "\n"
     "sudo txadmin restore --lost m1,m2,m3 --folder saved assent.backup   # if no machine has survived"},
    {"confirm-restore", "", 0, 0, "yes ", "say that the group from before a restore is gone",
     cmd_confirm_restore,
     "Until then a restored group rolls back no branch that the original group may have committed.\n"
     "In a rehearsal, run it only if no agent reaches a database of the original. It asks before it acts."},
    {"confirm-restart", "", 0, 0, "yes ", "say that the group has not restarted from an old image",
     cmd_confirm_restart,
     "After a restart of the whole group, undecided transactions from before it are not rolled back\n"
     "while a database with a witness count cannot be asked. This ends that wait. Run it only if no\n"
     "coordinator has started from an image or a copy of its data. It asks before it acts."},
    {"restore-point", "NAME|list|show NAME", 1, 2, "dir without max-pause ",
     "mark a moment to which all databases can be restored", cmd_restore_point,
     "restore-point NAME        pause commits briefly, mark every database's log, and save the ledger\n"
     "restore-point list        list the points in --dir; needs no coordinator\n"
     "restore-point show NAME   show what a restore needs, for a target or the newest point of a name\n"
     "\n"
     "You can use a name again: each point gets its own target, which is NAME with a random suffix.\n"
     "With --dir=-, the new point's two files go to standard output as a tar archive.\n"
     "After setup --directory DIR, the default of --dir is DIR/restore-points.\n"
     "Redis is always left out. The manual's operations/restore-points.md describes the restore."},
    {"snapshot", "[-- COMMAND...]", 0, 0, "without max-pause ",
     "read or dump all PostgreSQL databases as of one moment", cmd_snapshot,
     "Prints a snapshot for each database, and keeps them open until you press Ctrl-C. Or it runs COMMAND\n"
     "for each database, with PGHOST, PGPORT, PGDATABASE, ASSENT_RESOURCE and ASSENT_SNAPSHOT set.\n"
     "It replaces {resource} and {snapshot} in COMMAND, and adds the snapshot's option to pg_dump.\n"
     "It refuses another COMMAND unless that mentions {snapshot} or ASSENT_SNAPSHOT.\n"
     "\n"
     "  txadmin snapshot -- pg_dump -U backup -Fc -f {resource}.dump"},
    {"settings", "FILE", 1, 1, "", "print the values in a daemon's settings file", cmd_settings,
     "Prints each setting that FILE gives a value, without quotes and comments. It hides no password, and\n"
     "checks only the syntax. This command needs no coordinator. To check the values too, and to see the\n"
     "defaults, run txcoordd --check or txagentd --check."},
    {"keygen", "FILE", 0, 1, "name role resources kubernetes ", "create a key pair", cmd_keygen,
     "Writes the secret key to FILE with mode 0600, and never overwrites a file. Prints the public key.\n"
     "With --name and --role it prints a whole line for a keys file. An agent's key also needs\n"
     "--resources. This command needs no coordinator.\n"
     "\n"
     "With --kubernetes it writes no file, and prints all keys of an installation as Secrets:\n"
     "\n"
     "  txadmin keygen --kubernetes assent | kubectl create -f -"},
    {"key", "list|add|grant|...", 1, 6, "limit yes force unless-withdrawn ", "manage keys and their roles",
     cmd_key,
     "key list                            list the group's keys\n"
     "key add NAME ROLE KEY [RESOURCES]   accept a key, or give it more RESOURCES\n"
     "key grant NAME RESOURCES            let a client send statements to RESOURCES, through their agents\n"
     "key withdraw NAME RESOURCES         take that right away again\n"
     "key revoke NAME|KEY                 permanently revoke one key, or all keys of a name; asks first\n"
     "key show FILE                       print the public key of a key file; needs no coordinator\n"
     "\n"
     "ROLE is client, agent, operator, observer or coordinator. RESOURCES are names, or '*' for all.\n"
     "Separate several with commas. An agent may serve them, and a client may send them statements. A key\n"
     "with both roles takes two lists, the agent's first. A client needs none for its own connections.\n"
     "\n"
     "Revoking a client's key rolls back its undecided transactions. To replace a coordinator's key, add\n"
     "the new key under the same name, restart the node with it, and then revoke the old key."},
    {"node", "list|form|add|...", 1, 7, "wait nodes create ", "manage the nodes of the group", cmd_node,
     "node list [--wait]             list the nodes, the leader, and how far the others lag\n"
     "node form ADDRESS...           make these nodes members of one group; safe to repeat\n"
     "node init                      start a new group on the waiting node that --coordinators names\n"
     "node add ID PEER_ADDRESS       add a node that runs with an empty data directory\n"
     "node remove ID                 remove a node, even a dead one\n"
     "node transfer [ID]             make this node the leader, or else the most up-to-date one\n"
     "node replace OLD NEW ADDRESS   add a node in place of another, even a dead one\n"
     "\n"
     "node form takes the nodes' listen addresses, waits for all missing nodes, and then adds them. It never\n"
     "removes a node. It starts a new group only with --create, and only if all nodes are empty.\n"
     "If a node has lost its data, remove it, start it with an empty data directory, and add it "
     "again.\n" NEW_NUMBER_ADVICE ".\n"
     "Run 1, 3 or 5 nodes: a group of 2 or 4 survives no more failures than one of 1 or 3."},
};

enum { COMMAND_COUNT = sizeof commands / sizeof *commands };

static struct exec_plan plan;
static struct arguments parsed = {.plan = &plan,
                                  .lock = {.wait_ms = LOCK_OPTION_UNSET, .conflict_status = LOCK_OPTION_UNSET}};
static bool wants_help, wants_version;

/* The first GENERAL_OPTIONS rows apply to every command. */
static const struct conf_key options[] = {
    {"coordinators", CONF_STRING, &parsed.coordinators, NULL, "LIST",
     "addresses of coordinators, separated by commas", 0, 0, NULL},
    {"json", CONF_BOOL, &parsed.json, NULL, NULL, "print JSON", 0, 0, NULL},
    {"timeout", CONF_DURATION, &parsed.timeout_ms, NULL, "TIME",
     "give up after this time [10s; 1min for exec; 2min for node changes, drains and --wait]", 1, 3600000,
     NULL},
    {"identity", CONF_STRING, &parsed.identity, NULL, "FILE", "your key file", 0, 0, NULL},
    {"keys", CONF_STRING, &parsed.keys, NULL, "FILE", "the coordinators' keys [" SECURITY_KEYS_FILE "]", 0, 0,
     NULL},
    {"insecure", CONF_BOOL, &parsed.insecure, NULL, NULL,
     "use no encryption; for coordinators on this machine only", 0, 0, NULL},
    {"help", CONF_BOOL, &wants_help, NULL, NULL, "print this, or a verb's help", 0, 0, NULL},
    {"version", CONF_BOOL, &wants_version, NULL, NULL, "print the version", 0, 0, NULL},
    {"in-doubt", CONF_BOOL, &parsed.in_doubt, NULL, NULL,
     "only transactions with a prepared or unfinished branch", 0, 0, NULL},
    {"older", CONF_DURATION, &parsed.older_ms, NULL, "TIME", "only transactions of at least this age", 0, 0,
     NULL},
    {"resource", CONF_STRING, &parsed.resource, NULL, "NAME",
     "only transactions with a branch in this resource", 0, 0, NULL},
    {"since", CONF_STRING, &parsed.since, NULL, "TIME",
     "only decisions from this time on: 2h for two hours ago, or 2026-01-31 14:00 in UTC", 0, 0, NULL},
    {"until", CONF_STRING, &parsed.until, NULL, "TIME", "only decisions up to this time", 0, 0, NULL},
    {"application", CONF_STRING, &parsed.application, NULL, "NAME", "only transactions of this application", 0,
     0, NULL},
    {"name", CONF_STRING, &parsed.label, NULL, "NAME", "only transactions with this name", 0, 0, NULL},
    {"id", CONF_STRING, &parsed.id, NULL, "ID", "only transactions whose id begins or ends like this", 0, 0,
     NULL},
    {"all", CONF_BOOL, &parsed.all, NULL, NULL, "all transactions, as described above", 0, 0, NULL},
    {"proven", CONF_BOOL, &parsed.proven, NULL, NULL, "follow only proven advice, as resolve always does", 0, 0,
     NULL},
    {"limit", CONF_UINT, &parsed.limit, NULL, "N", "print at most N rows [all]", 1, 1000000, NULL},
    {"yes", CONF_BOOL, &parsed.yes, NULL, NULL, "act without asking", 0, 0, NULL},
    {"force", CONF_BOOL, &parsed.force, NULL, NULL,
     "revoke even your own key, the last operator key, or one that a node uses", 0, 0, NULL},
    {"name", CONF_STRING, &parsed.name, NULL, "NAME", "name of the key's owner", 0, 0, NULL},
    {"role", CONF_STRING, &parsed.role, NULL, "ROLE", "client, agent, operator, observer or coordinator", 0, 0,
     NULL},
    {"resources", CONF_STRING, &parsed.resources, NULL, "LIST",
     "what an agent may serve, or a client may send statements to; * is all", 0, 0, NULL},
    {"kubernetes", CONF_STRING, &parsed.kubernetes, NULL, "NAME", "print Secrets for the Helm release NAME", 0,
     0, NULL},
    {"unless-withdrawn", CONF_BOOL, &parsed.unless_withdrawn, NULL, NULL,
     "let key grant skip what was withdrawn, and a revoked key", 0, 0, NULL},
    {"create", CONF_BOOL, &parsed.create, NULL, NULL, "let node form start a new group", 0, 0, NULL},
    {"previous", CONF_STRING, &parsed.previous, NULL, "FILE",
     "fail if this backup is newer; - is standard input", 0, 0, NULL},
    {"salvage", CONF_BOOL, &parsed.salvage, NULL, NULL,
     "save the log of a node whose majority is lost for good", 0, 0, NULL},
    {"lost", CONF_STRING, &parsed.restore.lost, NULL, "LIST",
     "machines that have lost their data, or stay off for good; separated by commas", 0, 0, NULL},
    {"folder", CONF_STRING, &parsed.restore.folder, NULL, "DIR", "a blank machine's folder from setup --save",
     0, 0, NULL},
    {"dry-run", CONF_BOOL, &parsed.restore.is_dry_run, NULL, NULL, "only check, and show the plan", 0, 0, NULL},
    {"finish", CONF_BOOL, &parsed.restore.only_finishes, NULL, NULL,
     "after a restore by hand or by Helm: confirm it, and resolve what is proven", 0, 0, NULL},
    {"dir", CONF_STRING, &parsed.dir, NULL, "DIR", "where restore points are stored [~/assent-restore-points]",
     0, 0, NULL},
    {"without", CONF_STRING, &parsed.without, NULL, "LIST", "leave out these resources, separated by commas", 0,
     0, NULL},
    {"max-pause", CONF_DURATION, &parsed.max_pause_ms, NULL, "TIME",
     "give up rather than hold commits for longer [1s]", 10, 5000, NULL},
    {"wait", CONF_BOOL, &parsed.wait, NULL, NULL, "wait until all nodes are up and have caught up", 0, 0, NULL},
    {"nodes", CONF_UINT, &parsed.nodes, NULL, "N", "with --wait: also until the group has exactly N nodes", 1,
     5, NULL},
    {"shared", CONF_BOOL, &parsed.lock.shared, NULL, NULL, "share the lock with other shared owners", 0, 0,
     NULL},
    {"wait", CONF_DURATION, &parsed.lock.wait_ms, NULL, "TIME", "wait at most this long for the lock [forever]",
     0, 24 * 86400000, NULL},
    {"nonblock", CONF_BOOL, &parsed.lock.nonblock, NULL, NULL, "do not wait for the lock", 0, 0, NULL},
    {"conflict-exit-code", CONF_UINT, &parsed.lock.conflict_status, NULL, "N",
     "exit status if others hold the lock [1]", 0, 255, NULL},
    {"lease", CONF_DURATION, &parsed.lock.lease_ms, NULL, "TIME",
     "release the lock if this process is silent for this long [30s]", 1000, 3600000, NULL},
    {"group", CONF_STRING, &parsed.setup.group, NULL, "LIST",
     "three or five machines, including this one, separated by commas", 0, 0, NULL},
    {"join", CONF_STRING, &parsed.setup.join, NULL, "DIR", "join a group with this folder from --group", 0, 0,
     NULL},
    {"replace", CONF_BOOL, &parsed.setup.replace, NULL, NULL,
     "with --join: take the place of the lost machine of this name", 0, 0, NULL},
    {"save", CONF_BOOL, &parsed.setup.save, NULL, NULL, "write this member's own folder, for a later --replace",
     0, 0, NULL},
    {"database", CONF_EACH, &parsed.setup, NULL, "TEXT",
     "'NAME KIND SETTINGS'; KIND is " KIND_DATABASE_CHOICE "; repeat for each database", 0, 0,
     setup_collect_database},
    {"applications", CONF_STRING, &parsed.setup.applications, NULL, "LIST",
     "database users of your applications, separated by commas", 0, 0, NULL},
    {"admin", CONF_STRING, &parsed.setup.admin, NULL, "USER",
     "database user that runs the SQL [postgres; root for MariaDB and MySQL; default for Redis]", 0, 0, NULL},
    {"print-sql", CONF_BOOL, &parsed.setup.print_sql, NULL, NULL,
     "print the SQL or Redis commands instead of running them, and start nothing", 0, 0, NULL},
    {"regrant", CONF_BOOL, &parsed.setup.regrant, NULL, NULL,
     "grant the agent its optional rights in each --database again, also revoked ones", 0, 0, NULL},
    {"tls", CONF_STRING, &parsed.setup.tls, NULL, "require|prefer",
     "prefer: with tls_ca, also accept certificates made from keys [unchanged]", 0, 0, NULL},
    {"directory", CONF_STRING, &parsed.setup.directory, NULL, "DIR",
     "keep the node here, without root and systemd", 0, 0, NULL},
    {"listen", CONF_STRING, &parsed.setup.listen, NULL, "URL",
     "the coordinator's address [for setup: tcp://127.0.0.1:7401]", 0, 0, NULL},
    {"peer-listen", CONF_STRING, &parsed.setup.peer_listen, NULL, "URL",
     "the coordinator's address for the other nodes [in a group: tcp://*:7402]", 0, 0, NULL},
    {"agent-listen", CONF_STRING, &parsed.setup.agent_listen, NULL, "URL",
     "the agent's address [for setup: tcp://127.0.0.1:7501]", 0, 0, NULL},
    {"http-listen", CONF_STRING, &parsed.http_listen, NULL, "IP:PORT", "the status page's address", 0, 0, NULL},
    {"env", CONF_BOOL, &parsed.env, NULL, NULL,
     "wait until a running txadmin dev is ready, and print its variables", 0, 0, NULL},
    {"on", CONF_EACH, &plan, NULL, "LIST", "resources for the steps that follow, separated by commas", 0, 0,
     plan_take_on},
    {"command", CONF_EACH, &plan, NULL, "STATEMENT", "or -c: run one statement, Redis command or @name", 0, 0,
     plan_take_command},
    {"value", CONF_EACH, &plan, NULL, "TEXT", "the next parameter of the -c before it", 0, 0, plan_take_value},
    {"file", CONF_EACH, &plan, NULL, "FILE", "or -f: run a PostgreSQL script; - is standard input", 0, 0,
     plan_take_file},
    {"role", CONF_EACH, &plan, NULL, "ROLE", "PostgreSQL role that runs all steps, and owns what they create",
     0, 0, plan_take_role},
    {"dry-run", CONF_BOOL, &plan.is_dry_run, NULL, NULL, "run everything, and then roll back", 0, 0, NULL},
    {0},
};

enum { TIMEOUT_MS = 10000, OPTION_COUNT = sizeof options / sizeof *options - 1, GENERAL_OPTIONS = 8 };

/* Help */

/* Whether `list` contains the whole word `name`. */
static bool contains_word(const char *list, const char *name)
{
    size_t n = strlen(name);

    for (const char *p = list; (p = strstr(p, name)) != NULL; p += n) {
        if ((p == list || p[-1] == ' ') && p[n] == ' ')
            return true;
    }
    return false;
}

/* Two options are named --wait: `lock` takes the one with a duration, and `node` the one without a value.
 * `exec` has a --role and a --dry-run of its own, and `history` a --name. */
static bool command_takes(const struct command *command, const struct conf_key *k)
{
    return contains_word(command->options, k->name) &&
           (strcmp(k->name, "role") != 0 || (k->target == &plan) == (command->run == cmd_exec)) &&
           (strcmp(k->name, "dry-run") != 0 || (k->target == &plan.is_dry_run) == (command->run == cmd_exec)) &&
           (strcmp(k->name, "name") != 0 || (k->target == &parsed.label) == (command->run == cmd_history)) &&
           (strcmp(k->name, "wait") != 0 || (k->type == CONF_DURATION) == (command->run == cmd_lock));
}

static void print_option(const struct conf_key *k)
{
    char left[40];

    snprintf(left, sizeof left, "--%s%s%s", k->name, k->argument != NULL ? " " : "",
             k->argument != NULL ? k->argument : "");
    printf("  %-20s  %s\n", left, k->help);
}

static void print_general_options(void)
{
    printf("\nGeneral options:\n");
    for (int i = 0; i < GENERAL_OPTIONS; i++)
        print_option(&options[i]);
}

static void print_help(void)
{
    printf("txadmin: inspect and manage an Assent coordinator group and its transactions\n\n"
           "usage: txadmin [OPTION...] VERB [ARGUMENT...]\n\n");
    for (int i = 0; i < COMMAND_COUNT; i++) {
        char left[64];

        snprintf(left, sizeof left, "%s %s", commands[i].name, commands[i].operands);
        printf(strlen(left) < 25 ? "  %-25s%s\n" : "  %s\n                           %s\n", left,
               commands[i].summary);
    }
    printf("  %-25s%s\n", "help VERB", "explain a verb");
    print_general_options();
    printf(
        "\nASSENT_COORDINATORS, ASSENT_IDENTITY, ASSENT_KEYS and ASSENT_INSECURE in the environment supply\n"
        "missing options. The default coordinators are those in group.env beside the keys file, or else\n"
        "the one in txcoordd.conf there, or else tcp://127.0.0.1:7401. ASSENT_TLS and its _CA, _CERT and _KEY\n"
        "default to their values in group.env, or else to the settings of this machine's daemon. See\n"
        "txadmin(8).\n");
    printf("\n" CONF_REPORT_BUGS);
}

static void print_command_help(const struct command *command)
{
    printf("usage: txadmin [OPTION...] %s%s%s\n\n%c%s.\n\n%s\n", command->name,
           *command->operands != '\0' ? " " : "", command->operands, toupper((unsigned char)*command->summary),
           command->summary + 1, command->help);
    if (*command->options != '\0')
        printf("\nOptions:\n");
    for (int i = GENERAL_OPTIONS; i < OPTION_COUNT; i++) {
        if (command_takes(command, &options[i]))
            print_option(&options[i]);
    }
    print_general_options();
}

/* Arguments */

static const struct command *command_find(const char *name)
{
    for (int i = 0; i < COMMAND_COUNT; i++) {
        if (strcmp(commands[i].name, name) == 0)
            return &commands[i];
    }
    return NULL;
}

/* Accepts the general options and those of the command. `command` is NULL until the command has been read. */
static int option_read(int argc, char **argv, int *at, const struct command *command, struct tx_error *e)
{
    struct conf_key accepted[OPTION_COUNT + 1] = {0};
    static char long_c[] = "--command", long_f[] = "--file";
    char invocation[64];

    if (command != NULL && command->run == cmd_setup &&
        strncmp(argv[*at], "--witness", strlen("--witness")) == 0)
        return err_set(e, TX_EINVAL,
                       "--witness is gone, because every database gets the table. Leave it out. To do without "
                       "the table, add witness=off to the settings in --database");
    if (command != NULL && command->run == cmd_exec &&
        (strcmp(argv[*at], "-c") == 0 || strcmp(argv[*at], "-f") == 0))
        argv[*at] = argv[*at][1] == 'c' ? long_c : long_f;
    for (int i = 0, n = 0; i < OPTION_COUNT; i++) {
        if (i < GENERAL_OPTIONS || (command != NULL && command_takes(command, &options[i])))
            accepted[n++] = options[i];
    }
    snprintf(invocation, sizeof invocation, "txadmin%s%s", command != NULL ? " " : "",
             command != NULL ? command->name : "");
    return conf_read_option(accepted, invocation, argc, argv, at, e);
}

/* A public key is an operand even if it begins with "-". */
static bool is_option(const char *word)
{
    uint8_t key[KEY_SIZE];

    return word[0] == '-' && word[1] != '\0' && !key_parse(word, key);
}

/* The first word that is not an option is the command. General options may appear before or after it. */
static int arguments_read(int argc, char **argv, const struct command **command, struct tx_error *e)
{
    int rc = TX_OK;

    for (int i = 1; i < argc && rc == TX_OK && parsed.program == NULL; i++) {
        if (strcmp(argv[i], "--") == 0 && *command != NULL &&
            strstr((*command)->operands, "-- COMMAND") != NULL) {
            parsed.program = argv + i + 1;
        } else if (strcmp(argv[i], "-h") == 0) {
            wants_help = true;
            if (i + 1 < argc && !is_option(argv[i + 1]) && command_find(argv[i + 1]) == NULL)
                rc = err_set(e, TX_EINVAL,
                             "-h prints the help; name a host with --coordinators tcp://HOST:PORT");
        } else if (is_option(argv[i])) {
            rc = option_read(argc, argv, &i, *command, e);
        } else if (*command == NULL && strcmp(argv[i], "help") == 0) {
            wants_help = true;
        } else if (*command == NULL) {
            *command = command_find(argv[i]);
            if (*command == NULL)
                rc = err_set(e, TX_EINVAL, "unknown verb \"%s\"; txadmin --help lists them", argv[i]);
        } else if (parsed.n_operands < OPERAND_LIMIT) {
            parsed.operands[parsed.n_operands++] = argv[i];
        }
    }
    return rc;
}

/* Fills in the general options that the command line has left out. */
static int arguments_complete(struct tx_error *e)
{
    const char *list = getenv("ASSENT_COORDINATORS");
    char stored[GROUP_ENV_LIST_SIZE] = TXADMIN_DEFAULT_COORDINATOR;

    parsed.timeout_given = parsed.timeout_ms != 0;
    if (!parsed.timeout_given)
        parsed.timeout_ms = TIMEOUT_MS;
    if (parsed.coordinators != NULL || wants_version || wants_help)
        return TX_OK;
    if (list != NULL && *list != '\0')
        return conf_value_set(&options[0], NULL, list, e);
    if (group_env_read(&parsed, stored, e) != TX_OK)
        return TX_EINVAL;
    return conf_value_set(&options[0], NULL, stored, e);
}

/* Whether a blank has cut the list short, as in "a b c" or "a, b, c". */
static bool lacks_machines(const char *group)
{
    const char *last = strrchr(group, ',');

    return last == strchr(group, ',') || last[1] == '\0';
}

static enum exit_status command_run(const struct command *command)
{
    if (command == NULL)
        complain("a verb is missing; txadmin --help lists the verbs");
    else if ((parsed.setup.save || parsed.setup.replace) && parsed.n_operands > 0)
        complain("--save and --replace take no value. Write setup --save, or setup --join FOLDER --replace");
    else if (parsed.setup.group != NULL && parsed.n_operands > 0 && lacks_machines(parsed.setup.group))
        complain("--group takes its machines with commas and no blanks, as in --group m1,m2,m3");
    else if (strcmp(command->name, "setup") == 0 && parsed.n_operands > 0)
        complain(
            "setup takes only options. Write each database in quotes, and without a password: --database 'NAME "
            "KIND URL', as in --database 'bank postgresql postgresql://db1/bank'. NAME=URL is for txadmin dev");
    else if (parsed.n_operands < command->min_operands || parsed.n_operands > command->max_operands)
        complain("usage: txadmin [OPTION...] %s%s%s", command->name, *command->operands != '\0' ? " " : "",
                 command->operands);
    else if (strncmp(command->operands, "ID", 2) != 0 || command->run == cmd_show || parsed.n_operands == 0 ||
             short_id_check(parsed.operands[0]))
        return command->run(&parsed);
    return EXIT_USAGE;
}

int main(int argc, char **argv)
{
    const struct command *command = NULL;
    enum exit_status status = EXIT_DONE;
    struct tx_error e;

    standard_fds_reserve();
    if (arguments_read(argc, argv, &command, &e) != TX_OK || arguments_complete(&e) != TX_OK) {
        complain("%s", e.msg);
        status = EXIT_USAGE;
    } else if (wants_version) {
        printf("txadmin %s\n", TX_VERSION);
    } else if (wants_help && command != NULL) {
        print_command_help(command);
    } else if (wants_help) {
        print_help();
    } else {
        status = command_run(command);
    }
    credentials_close();
    plan_release(&plan);
    conf_release(options);
    return (int)status;
}
