package assent.testing;

import assent.AssentException.Code;
import assent.internal.backend.Link;
import java.util.Optional;

/** An XA transaction of MariaDB or MySQL, so that the server refuses the same statements as in a real branch. */
final class MysqlBranch extends LocalBranch {
    private static final String WRITES = "'Handler_write', 'Handler_update', 'Handler_delete'";
    private static final String ENDS = "'Com_rollback', 'Com_commit'";

    private final String xid = "'" + mark + "'";
    private String writesBefore;
    private String endsBefore;

    MysqlBranch(String resource, Link link) {
        super(resource, link);
    }

    @Override
    void begin() {
        if (link.isReadOnly()) {
            run("SET TRANSACTION READ ONLY");
        }
        run("XA START " + xid);
        writesBefore = count(WRITES);
        endsBefore = count(ENDS);
    }

    @Override
    Rank endWork() {
        if (!count(ENDS).equals(endsBefore)) {
            throw blame(Code.STATEMENT, "the server refused a procedure's ROLLBACK, COMMIT or BEGIN, and a handler "
                    + "hid that; use a savepoint");
        }
        boolean hasWritten = !link.isReadOnly() && !count(WRITES).equals(writesBefore);
        run("XA END " + xid);
        return hasWritten ? Rank.WRITER : Rank.READER;
    }

    @Override
    void sendCommit() {
        run("XA COMMIT " + xid + " ONE PHASE");
    }

    /** Rolls back and never reports damage, because the program cannot end the branch without knowing the xid. */
    @Override
    Optional<Code> sendRollback() {
        attempt("XA END " + xid); // It fails after the vote, and after a deadlock.
        run("XA ROLLBACK " + xid);
        return Optional.empty();
    }

    /** Sums the counters in a variable, because only SHOW has them on both servers, and a link returns one column. */
    private String count(String counters) {
        run("SET @assent_count = 0");
        run("SHOW SESSION STATUS WHERE IF(Variable_name IN (" + counters
                + "), @assent_count := @assent_count + Value, 0) < 0");
        return run("SELECT @assent_count");
    }
}
