package assent.tests.jms;

import static org.assertj.core.api.Assertions.assertThat;

import assent.tests.Bank;
import assent.tests.Stage;
import jakarta.jms.JMSException;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.stream.IntStream;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DriverManagerDataSource;

/** A queue of numbered messages for {@link Instance}s, and a table without a key, so that a duplicate shows. */
final class Trial {
    private final Broker broker;
    private final Bank bank;
    private final String databaseUrl;
    private final String queue = Broker.newName("trial");
    private final List<String> sent = new ArrayList<>();

    Trial(Broker broker) {
        this(broker, Stage.A, Stage.A.url());
    }

    Trial(Broker broker, Bank bank, String databaseUrl) {
        this.broker = broker;
        this.bank = bank;
        this.databaseUrl = databaseUrl;
        new JdbcTemplate(new DriverManagerDataSource(bank.url())).execute("CREATE TABLE " + queue + " (body text)");
    }

    Trial send(int count) throws JMSException {
        String[] texts = IntStream.range(0, count).mapToObj(i -> "m" + (sent.size() + i)).toArray(String[]::new);
        broker.send(queue, texts);
        sent.addAll(List.of(texts));
        return this;
    }

    /** Opens an instance in this JVM. */
    Instance open() {
        return new Instance(broker.kind, broker.resource, broker.url, bank.resource(), databaseUrl, queue);
    }

    /** Returns an instance that has stopped, or is about to, at its third visit to a step of the commit. */
    Jvm runUntil(String step) throws IOException {
        Jvm jvm = new Jvm(System.getProperty("java.class.path"), Map.of("ASSENT_CRASH", "client." + step + ":3=stop"),
                List.of(Instance.class.getName(), broker.kind.name(), broker.resource, broker.url, bank.resource(),
                        databaseUrl, queue));
        jvm.await("crash point client." + step);
        return jvm;
    }

    /** Kills one of two instances, and prints how long its branches stay prepared. */
    void killInstanceAt(String step) throws Exception {
        send(10);
        try (Instance survivor = open()) {
            runUntil(step).kill();
            long startNs = System.nanoTime();
            awaitNothingPrepared();
            System.out.printf("%s, %s, killed at %s: nothing is prepared after %.1f s%n",
                    broker.kind, bank.resource(), step, (System.nanoTime() - startNs) / 1e9);
            survivor.listen(2);
            awaitEnd();
        }
        assertExactlyOnce();
    }

    void awaitRows(int count) {
        Stage.eventually(queue + " has " + count + " rows",
                () -> bank.ask("SELECT count(DISTINCT body) FROM " + queue) >= count);
    }

    void awaitNothingPrepared() {
        JdbcTemplate admin = new JdbcTemplate(new DriverManagerDataSource(bank.adminUrl()));
        String query = bank.driver().choose("SELECT gid FROM pg_prepared_xacts", "XA RECOVER");
        Stage.eventually("nothing is prepared",
                () -> broker.countPrepared() == 0 && admin.queryForList(query).isEmpty());
    }

    /** Fails after a lost message or a hazard. An instance must be running. */
    void awaitEnd() {
        awaitRows(sent.size());
        awaitNothingPrepared();
        Group.awaitNoTransactions();
    }

    /** No instance may be running. */
    void assertExactlyOnce() throws JMSException {
        assertThat(bank.ask("SELECT count(*) FROM " + queue)).as("rows").isEqualTo(sent.size());
        broker.assertHolds(queue + ".out", sent.toArray(String[]::new));
        broker.assertHolds(queue);
    }

    /** Lets a new instance do the rest, and checks the result. */
    void finish() throws JMSException {
        try (Instance instance = open()) {
            instance.listen(2);
            awaitEnd();
        }
        assertExactlyOnce();
    }
}
