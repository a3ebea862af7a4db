package assent.tests.spring;

import static assent.tests.spring.Shop.Accounts.credit;
import static assent.tests.spring.Shop.Accounts.credits;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import assent.Assent;
import assent.AssentException;
import assent.spring.AssentTransactionManager;
import assent.tests.Stage;
import com.zaxxer.hikari.HikariDataSource;
import java.sql.SQLException;
import java.util.Map;
import javax.sql.DataSource;
import org.junit.jupiter.api.Test;
import org.springframework.jdbc.datasource.LazyConnectionDataSourceProxy;
import org.springframework.jdbc.datasource.TransactionAwareDataSourceProxy;
import org.springframework.jdbc.datasource.lookup.AbstractRoutingDataSource;
import org.springframework.jdbc.support.JdbcTransactionManager;
import org.springframework.transaction.CannotCreateTransactionException;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.support.TransactionTemplate;

/** Transactions that use other data sources and managers than Assent's. */
class DataSourcesTest extends ShopTestBase {
    @Test
    void aPoolThatIsNotWrappedForbidsTheCommit() {
        try (HikariDataSource pool = Stage.A.pool()) {
            assertThatThrownBy(() -> service.run(() -> {
                credit(accounts.billing(), 1);
                context.publishEvent((Runnable) () -> credit(pool, 1));
            })).isInstanceOf(AssentException.class).hasMessageContainingAll("HikariDataSource", "committed already");
        }
        assertThat(credits(1)).containsExactly(1L, 0L);
    }

    @Test
    void aPoolOfAnotherClientRefusesWrites() {
        try (Assent other = Assent.open(); HikariDataSource pool = Stage.A.pool()) {
            assertThatThrownBy(() -> service.run(() -> {
                credit(accounts.billing(), 1);
                credit(other.dataSource("bank_a", pool), 1);
            })).hasMessageContainingAll("bank_a", "another client");
        }
        assertThat(credits(1)).isEqualTo(NONE);
    }

    @Test
    void aPoolOfAnotherClientCanBeLeftOutside() {
        try (Assent other = Assent.open(); HikariDataSource pool = Stage.A.pool()) {
            DataSource proxy = new LazyConnectionDataSourceProxy(other.dataSource("bank_a", pool));
            manager.leaveOutside(proxy);
            runAndFail(() -> credit(proxy, 1));
        }
        assertThat(credits(1)).containsExactly(1L, 0L);
    }

    @Test
    void anotherClientsTransactionNeedsRequiresNew() {
        try (Assent other = Assent.open(); HikariDataSource pool = Stage.A.pool()) {
            DataSource audit = other.dataSource("bank_a", pool);
            TransactionTemplate inner = new TransactionTemplate(new AssentTransactionManager(other));
            assertThatThrownBy(() -> service.run(() -> inner.executeWithoutResult(status -> credit(audit, 2))))
                    .isInstanceOf(CannotCreateTransactionException.class).hasMessageContaining("REQUIRES_NEW");
            inner.setPropagationBehavior(TransactionDefinition.PROPAGATION_REQUIRES_NEW);
            runAndFail(() -> {
                accounts.credit(1);
                inner.executeWithoutResult(status -> credit(audit, 2));
                accounts.credit(1);
            });
        }
        assertThat(credits(1)).isEqualTo(NONE);
        assertThat(credits(2)).containsExactly(1L, 0L);
    }

    @Test
    void aFailedBeginOfAnotherClientResumesTheTransaction() {
        Assent other = Assent.open();
        TransactionTemplate inner = new TransactionTemplate(new AssentTransactionManager(other));
        inner.setPropagationBehavior(TransactionDefinition.PROPAGATION_REQUIRES_NEW);
        other.close();
        runAndFail(() -> {
            assertThatThrownBy(() -> inner.execute(status -> null)).hasMessageContaining("closed");
            accounts.credit(1);
        });
        assertThat(credits(1)).isEqualTo(NONE);
    }

    @Test
    void aPoolCanBeLeftOutside() {
        try (HikariDataSource pool = Stage.A.pool()) {
            AssentTransactionManager own = new AssentTransactionManager(assent);
            own.leaveOutside(pool);
            new TransactionTemplate(own).executeWithoutResult(status -> {
                credit(accounts.billing(), 1);
                credit(pool, 1);
            });
        }
        assertThat(credits(1)).isEqualTo(ONCE);
    }

    @Test
    void springsProxiesTakePart() {
        Shop.Accounts proxies = new Shop.Accounts(
                new LazyConnectionDataSourceProxy(route(accounts.orders(), accounts.billing())),
                new TransactionAwareDataSourceProxy(accounts.billing()));
        service.run(() -> proxies.credit(1));
        runAndFail(() -> proxies.credit(2));
        proxies.credit(3);
        assertThat(credits(1)).isEqualTo(ONCE);
        assertThat(credits(2)).isEqualTo(NONE);
        assertThat(credits(3)).isEqualTo(ONCE);
    }

    @Test
    void aLocalManagerCannotRunAroundATransaction() {
        assertThatThrownBy(() -> local().executeWithoutResult(status -> service.run(() -> accounts.credit(1))))
                .isInstanceOf(IllegalTransactionStateException.class)
                .hasMessageContainingAll("bank_a", "local transaction manager");
        assertThat(credits(1)).isEqualTo(NONE);
    }

    @Test
    void aLocalManagerCannotCommitInsideATransaction() {
        runAndFail(() -> assertThatThrownBy(() -> local().executeWithoutResult(status -> accounts.credit(1)))
                .hasCauseInstanceOf(SQLException.class));
        assertThat(credits(1)).isEqualTo(NONE);
    }

    private TransactionTemplate local() {
        return new TransactionTemplate(new JdbcTransactionManager(accounts.orders()));
    }

    /** Returns a router that always chooses its first target. */
    static DataSource route(DataSource first, DataSource second) {
        AbstractRoutingDataSource router = new AbstractRoutingDataSource() {
            @Override
            protected Object determineCurrentLookupKey() {
                return 1;
            }
        };
        router.setTargetDataSources(Map.of(1, first, 2, second));
        router.afterPropertiesSet();
        return router;
    }
}
