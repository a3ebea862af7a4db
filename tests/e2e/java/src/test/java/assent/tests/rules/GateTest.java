package assent.tests.rules;

import static org.assertj.core.api.Assertions.assertThat;

import assent.internal.rules.Gate;
import assent.internal.rules.sql.Script;
import assent.internal.rules.sql.Syntax;
import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** The gate's knowledge of savepoints, without a server. */
class GateTest {
    /** If each savepoint searched the earlier ones, this many would outlast the limit for a test. */
    private static final int MANY = 300_000;

    private final Gate gate = new Gate(false);

    private void send(Syntax syntax, String sql) {
        gate.noteResult("a", syntax == Syntax.MYSQL, List.of(Script.scan(sql, syntax)), gate.mark(), false);
    }

    private void sendRemote(String sql, boolean hasWritten) {
        gate.noteRemote("r", sql, Optional.of(hasWritten));
    }

    private boolean mayCommit() {
        return gate.checkCommit(true, null, null).isEmpty();
    }

    @ParameterizedTest
    @ValueSource(ints = {1, MANY / 2, MANY})
    void followsSavepointsThatAreNeverReleased(int names) {
        for (int i = 0; i < MANY; i++) {
            sendRemote("INCR", true);
            send(Syntax.MYSQL, "SAVEPOINT s" + i % names + "; ROLLBACK TO s" + i % names);
        }
        assertThat(mayCommit()).isTrue();
        sendRemote("INCR", true);
        send(Syntax.MYSQL, "ROLLBACK TO s0");
        assertThat(mayCommit()).isFalse();
    }

    @Test
    void aNameReturnsAfterAReleaseOnlyInPostgresql() {
        for (Syntax syntax : List.of(Syntax.MYSQL, Syntax.POSTGRESQL)) {
            send(syntax, "SAVEPOINT s");
            sendRemote("INCR", true);
            send(syntax, "SAVEPOINT s; RELEASE SAVEPOINT s");
            assertThat(gate.watchesWrites()).isEqualTo(syntax == Syntax.POSTGRESQL);
        }
        assertThat(mayCommit()).isTrue();
        send(Syntax.POSTGRESQL, "ROLLBACK TO s");
        assertThat(mayCommit()).isFalse();
    }

    @Test
    void theAgentsAnswerBeatsTheText() {
        send(Syntax.POSTGRESQL, "SAVEPOINT s");
        sendRemote("SELECT price(1)", false);
        gate.noteRemote("r", "SELECT count(*) FROM t", Optional.empty());
        assertThat(gate.needsProbe("a")).isFalse();
        sendRemote("SELECT * FROM view_that_writes", true);
        assertThat(gate.needsProbe("a")).isTrue();
    }

    @Test
    void aRemoteBlockMayMoveARemoteSavepoint() {
        send(Syntax.MYSQL, "SAVEPOINT s");
        sendRemote("SAVEPOINT far", false);
        sendRemote("DELETE FROM t", true);
        sendRemote("BEGIN NOT ATOMIC SAVEPOINT far; END", false);
        sendRemote("ROLLBACK TO far", false);
        send(Syntax.MYSQL, "ROLLBACK TO s");
        assertThat(mayCommit()).isFalse();
    }
}
