package assent.tests.rules;

import static org.assertj.core.api.Assertions.assertThat;

import assent.internal.rules.Gate;
import assent.internal.rules.sql.Script;
import assent.internal.rules.sql.Syntax;
import java.util.List;
import java.util.Optional;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** The choice of the databases that commit last. */
class CommitOrderTest {
    /** Each step is a resource's letter and its statement. The resource r is remote, and s is a service. */
    @ParameterizedTest
    @CsvSource(delimiter = '|', textBlock = """
            '' | a DELETE FROM t, b DELETE FROM t
            '' | a DELETE FROM t, a SELECT n FROM t, b DELETE FROM t
            '' | a SELECT n FROM t FOR UPDATE, a DELETE FROM t, b SELECT n FROM t
            '' | a SELECT n FROM t FOR UPDATE, b DELETE FROM t, c DELETE FROM t
            '' | a SELECT n FROM t FOR UPDATE, a DELETE FROM t, r RPUSH
            '' | a DELETE FROM t, b SELECT 1, b SELECT f(oid) FROM pg_catalog.pg_type, b DELETE FROM t
            a  | a /* why */ WITH w AS (DELETE FROM t) SELECT 1, b SELECT counter(), b DELETE FROM t
            a  | a DELETE FROM t, b SELECT n FROM t FOR UPDATE, b DELETE FROM t, r RPUSH
            a  | a SELECT n FROM t FOR UPDATE, a DELETE FROM t, r @credit
            r  | r SELECT n FROM t FOR UPDATE, a DELETE FROM t, r DELETE FROM t
            ab | a DELETE FROM t, b SELECT n FROM t FOR UPDATE, b DELETE FROM t, c DELETE FROM t
            '' | a DELETE FROM t, s call
            a  | a SELECT n FROM t FOR UPDATE, a DELETE FROM t, s call
            a  | a DELETE FROM t, b SELECT n FROM t FOR UPDATE, b DELETE FROM t, s call
            """)
    void marksTheWritersThatGuard(String marked, String steps) {
        Gate gate = new Gate(false);
        for (String step : steps.split(", ")) {
            String resource = step.substring(0, 1);
            String text = step.substring(2);
            if (resource.equals("r")) {
                gate.noteRemote(resource, text, Optional.empty());
            } else if (resource.equals("s")) {
                gate.noteCall("stock");
            } else {
                gate.noteResult(resource, false, List.of(Script.scan(text, Syntax.POSTGRESQL)), gate.mark(), false);
            }
        }
        assertThat(String.join("", gate.order().chooseLast())).isEqualTo(marked);
        gate.order().noteCommitLast();
        assertThat(gate.order().chooseLast()).isEmpty();
    }
}
