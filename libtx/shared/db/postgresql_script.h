/* postgresql_script: the text around a script that txadmin exec passes to PL/pgSQL's EXECUTE. */
#ifndef ASSENT_DB_POSTGRESQL_SCRIPT_H
#define ASSENT_DB_POSTGRESQL_SCRIPT_H

/* Begins the first line. The agent adds a line number only to errors in a text that has it. */
#define PG_SCRIPT_HEAD "/* txadmin exec */"
/* An extra last line, because EXECUTE refuses a text that ends with SELECT INTO. */
#define PG_SCRIPT_TAIL ";SELECT"

#endif
