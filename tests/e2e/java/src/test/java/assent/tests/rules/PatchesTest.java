package assent.tests.rules;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import assent.AssentException;
import assent.internal.patches.Patches;
import assent.internal.rules.Facts;
import java.lang.reflect.Field;
import java.net.Socket;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.postgresql.core.QueryExecutor;

/** A library's version decides whether Assent trusts, tries or refuses it. */
class PatchesTest {
    private static final Facts.Library FACTS = new Facts.Library("9.7", "26.10", "8.3", "it loses writes");

    private final Patches changed =
            new Patches("driver", FACTS, () -> Patches.requireMethods(QueryExecutor.class, "abort", "renamed"));

    @ParameterizedTest
    @ValueSource(strings = {"9.7.0", "10.0", "driver-j-26.10.3 (Revision: 27.1)", "26.10.0.Final"})
    void trustsATestedVersion(String version) {
        changed.verify(version);
        assertThat(changed.isVerified()).isTrue();
    }

    @ParameterizedTest
    @ValueSource(strings = {"8.3.0", "9.6.9", "26.11.0", "100.0"})
    void triesAnyOther(String version) {
        assertThatThrownBy(() -> changed.verify(version)).isInstanceOf(AssentException.class)
                .hasMessageContainingAll("driver " + version, "QueryExecutor.renamed", "Use version 9.7 to 26.10");
        assertThat(changed.isVerified()).isFalse();
    }

    @Test
    void triesAnUnknownVersion() {
        assertThatThrownBy(() -> changed.verify("[WORKING]")).hasMessageContaining("of an unknown version");
    }

    @Test
    void refusesABrokenVersionWithoutATrial() {
        assertThatThrownBy(() -> new Patches("driver", FACTS, () -> { }).verify("8.2.9"))
                .hasMessageContaining("driver 8.2.9: it loses writes");
    }

    @ParameterizedTest
    @ValueSource(strings = {"drivers.PgjdbcWire", "drivers.ConnectorJWire", "drivers.MariadbWire",
        "integrations.hibernate.FlushAtClose"})
    void acceptsANewVersionThatHasNotChanged(String user) throws Exception {
        Field field = Class.forName("assent.internal." + user).getDeclaredField("PATCHES");
        field.setAccessible(true);
        Patches patches = (Patches) field.get(null);
        patches.verify("999.0");
        assertThat(patches.isVerified()).isTrue();
        // Have the next test verify the real version, because an untested one lacks some shortcuts.
        Field isVerified = Patches.class.getDeclaredField("isVerified");
        isVerified.setAccessible(true);
        isVerified.set(patches, false);
    }

    @Test
    void findsAFieldOnlyOfItsKind() throws Exception {
        Class<?> client = Class.forName("org.mariadb.jdbc.client.impl.StandardClient");
        assertThat(Patches.findField(client, "socket", Socket.class)).isPresent();
        assertThat(Patches.findField(client, "socket", String.class)).isEmpty();
    }
}
