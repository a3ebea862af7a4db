package assent.tests.jdbc;

import static org.assertj.core.api.Assertions.assertThat;

import assent.internal.rules.sql.Effect;
import assent.internal.rules.sql.Effect.Verb;
import assent.internal.rules.sql.Reads;
import assent.internal.rules.sql.Script;
import assent.internal.rules.sql.Syntax;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** The reading of SQL, against the tables that all bindings share. */
class ScriptTest {
    private record Row(String database, String verdict, String text) {}

    private static List<Row> read(String name) throws IOException {
        List<Row> rows = Files.readAllLines(Path.of("tests/e2e/drivers", name)).stream()
                .filter(line -> !line.startsWith("#"))
                .map(line -> line.split("\t"))
                .map(row -> new Row(row[0], row[1], row[2].substring(1, row[2].length() - 1).translateEscapes()))
                .toList();
        assertThat(rows).isNotEmpty();
        return rows;
    }

    @Test
    void findsTheStatementsThatEndATransaction() throws IOException {
        for (Row row : read("statements.tsv")) {
            for (Syntax syntax : List.of(Syntax.POSTGRESQL, Syntax.MYSQL)) {
                if (!row.database().equals(syntax == Syntax.MYSQL ? "postgresql" : "mariadb")) {
                    assertThat(Script.scan(row.text(), syntax).endsTransaction())
                            .as("%s: %s", syntax, row.text())
                            .isEqualTo(row.verdict().equals("ends"));
                }
            }
        }
    }

    @Test
    void recognizesReads() throws IOException {
        for (Row row : read("reads.tsv")) {
            assertThat(Reads.isRead(row.text())).as(row.text()).isEqualTo(row.verdict().equals("reads"));
        }
    }

    @Test
    void recognizesWhatMayWrite() throws IOException {
        for (Row row : read("writes.tsv")) {
            assertThat(Reads.mayWrite(row.text())).as(row.text()).isEqualTo(row.verdict().equals("writes"));
        }
    }

    @Test
    void recognizesLocks() throws IOException {
        for (Row row : read("locks.tsv")) {
            Syntax syntax = row.database().equals("mariadb") ? Syntax.MYSQL : Syntax.POSTGRESQL;
            assertThat(Script.scan(row.text(), syntax).rowUse().locks()).as(row.text())
                    .isEqualTo(row.verdict().equals("locks"));
        }
    }

    /** The two texts have one hash code. */
    @Test
    void takesNoTextForAnEarlierOne() {
        assertThat("END".hashCode()).isEqualTo("EMc".hashCode());
        for (int i = 0; i < 2; i++) {
            assertThat(Script.scan("END", Syntax.POSTGRESQL).endsTransaction()).isTrue();
            assertThat(Script.scan("END", Syntax.MYSQL).endsTransaction()).isFalse();
            assertThat(Script.scan("EMc", Syntax.POSTGRESQL).endsTransaction()).isFalse();
        }
    }

    @Test
    void readsTheNamesOfSavepoints() {
        String script = "SAVEPOINT A; ROLLBACK TO SAVEPOINT \"B\"; RELEASE savepoint";
        assertThat(Script.scan(script, Syntax.POSTGRESQL).effects())
                .containsExactly(new Effect(Verb.SAVEPOINT, "a"), new Effect(Verb.ROLLBACK_TO, "B"),
                        new Effect(Verb.RELEASE, "savepoint"));
        assertThat(Script.scan("SAVEPOINT `B`", Syntax.MYSQL).effects())
                .containsExactly(new Effect(Verb.SAVEPOINT, "b"));
    }

    @ParameterizedTest
    @ValueSource(strings = {
        "CALL p()", "{call p(?)}", "EXECUTE IMMEDIATE 'ROLLBACK TO s'", "SET STATEMENT a = f(1 FOR 2) FOR CALL p()",
        "BEGIN NOT ATOMIC DO 1; ROLLBACK; END", "IF 1 THEN DO 1; ROLLBACK TO SAVEPOINT s; END IF",
        "CASE 1 WHEN 1 THEN CALL p(); END CASE", "WHILE 0 DO DO 1; EXECUTE s; END WHILE", "LOOP ROLLBACK; END LOOP",
        "REPEAT DO 1; ROLLBACK; UNTIL 1 END REPEAT", "FOR i IN 1..2 DO DO 1; ROLLBACK; END FOR",
        "commit: BEGIN DO 1; ROLLBACK; END commit", "IF 1 THEN SELECT end FROM t; ROLLBACK; COMMIT; END IF"})
    void takesNoHiddenStatementForCertain(String text) {
        assertThat(Script.scan(text, Syntax.MYSQL).effects()).containsExactly(new Effect(Verb.MAY_RETURN, ""));
    }

    @Test
    void readsTheStatementsAroundACompoundOne() {
        String script = "SAVEPOINT a; IF 0 THEN SAVEPOINT b; RELEASE SAVEPOINT b; DO 'CALL'; END IF; "
                + "SET STATEMENT x = 1 FOR ROLLBACK TO a; COMMIT";
        assertThat(Script.scan(script, Syntax.MYSQL).effects())
                .containsExactly(new Effect(Verb.SAVEPOINT, "a"), new Effect(Verb.MAY_SET, "b"),
                        new Effect(Verb.ROLLBACK_TO, "a"), new Effect(Verb.END, ""));
        assertThat(Script.scan("CALL p(); EXECUTE q", Syntax.POSTGRESQL).effects()).isEmpty();
    }

    @Test
    void acceptsTextsThatAreCutShort() throws IOException {
        for (Row row : read("statements.tsv")) {
            for (int length = 0; length < row.text().length(); length++) {
                for (Syntax syntax : Syntax.values()) {
                    assertThat(Script.scan("COMMIT; " + row.text().substring(0, length), syntax).endsTransaction())
                            .isTrue();
                }
            }
        }
    }
}
