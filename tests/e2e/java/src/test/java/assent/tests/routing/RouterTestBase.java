package assent.tests.routing;

import static assent.tests.Bank.OPENING_BALANCE;
import static assent.tests.Stage.A;
import static assent.tests.Stage.B;
import static org.assertj.core.api.Assertions.assertThat;

import assent.tests.Bank;
import java.util.List;
import java.util.Map;
import java.util.function.Supplier;
import javax.sql.DataSource;
import org.springframework.jdbc.datasource.lookup.AbstractRoutingDataSource;

/** A router's key, and routers that use it. bank_a is the default. */
abstract class RouterTestBase {
    volatile Bank shard;

    void inB(Runnable work) {
        in(B, work);
    }

    void in(Bank chosen, Runnable work) {
        shard = chosen;
        try {
            work.run();
        } finally {
            shard = null;
        }
    }

    AbstractRoutingDataSource shards(App app) {
        return route(() -> shard, app.open(A), Map.of(B, app.open(B)));
    }

    AbstractRoutingDataSource shardsWithoutNull(App app) {
        return route(() -> shard == null ? A : shard, app.open(A), Map.of(B, app.open(B)));
    }

    static AbstractRoutingDataSource route(Supplier<?> key, DataSource fallback, Map<Object, Object> targets) {
        AbstractRoutingDataSource router = new AbstractRoutingDataSource() {
            @Override
            protected Object determineCurrentLookupKey() {
                return key.get();
            }
        };
        router.setTargetDataSources(targets);
        router.setDefaultTargetDataSource(fallback);
        router.afterPropertiesSet();
        return router;
    }

    static void assertCredited(List<Integer> inA, List<Integer> inB) {
        for (int id = 1; id <= 6; id++) {
            assertThat(List.of(A.balance(id) - OPENING_BALANCE, B.balance(id) - OPENING_BALANCE)).as("account " + id)
                    .containsExactly(inA.contains(id) ? 1L : 0L, inB.contains(id) ? 1L : 0L);
        }
    }
}
