package assent.internal.rules.sql;

/** The rules by which a server splits SQL. */
public enum Syntax {
    POSTGRESQL,
    /** With {@code standard_conforming_strings = off}. */
    POSTGRESQL_WITH_ESCAPES,
    /** Includes MariaDB. */
    MYSQL
}
