package assent.tests.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import org.junit.jupiter.api.Test;
import org.springframework.test.annotation.DirtiesContext;
import org.springframework.test.context.TestPropertySource;
import org.springframework.transaction.UnexpectedRollbackException;

/** An application that starts while no coordinator answers. */
@DirtiesContext
@TestPropertySource(properties = {"assent.coordinators=ipc:///nonexistent/assent", "assent.connect-timeout=50ms"})
class OutageTest extends ShopTestBase {
    @Test
    void worksInOneDatabaseWhileItsHealthIsDown() {
        service.run(() -> Shop.Accounts.credit(accounts.orders(), 1));
        service.run(() -> Shop.Accounts.credit(accounts.billing(), 1));

        assertThatThrownBy(() -> service.run(() -> accounts.credit(1)))
                .isInstanceOf(UnexpectedRollbackException.class).hasStackTraceContaining("needs a session");
        assertThat(Shop.Accounts.credits(1)).isEqualTo(ONCE);
        assertThat(ActuatorTest.health(context)).startsWith("DOWN");
    }
}
