package assent.tests.jms;

import static org.assertj.core.api.Assertions.assertThat;

import assent.tests.Stage;
import jakarta.jms.MessageConsumer;
import jakarta.jms.Queue;
import java.io.IOException;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/** Takes every {@link Way} through one restart of a broker, because a restart is expensive. */
final class Round {
    /** What happens to the broker, and when. */
    enum Moment {
        /** Nothing happens. This is the control. */
        UNDISTURBED,
        /** Artemis looks for unused queues while the branches are prepared. It does not restart. */
        SWEPT,
        /** It is killed while the branches are prepared, and is down when their outcome is decided. */
        PREPARED,
        /** It is killed twice while the branches are prepared, and once more when they are finished. */
        REPEATEDLY,
        /** It stops in good order while the branches are prepared. */
        STOPPED,
        /** It is killed while the branches are prepared, and consumers return before their outcome. */
        CONSUMERS_FIRST,
        /** It is killed after it has answered the commits, but no answer has arrived. */
        ANSWER_LOST,
        /** It is killed as soon as its answers have arrived. */
        ANSWERED;

        boolean restarts() {
            return this != UNDISTURBED && this != SWEPT;
        }
    }

    enum Settings {
        /** The broker's built-in ones. */
        DEFAULTS,
        /** Artemis deletes no queue or address by itself, and keeps expired messages. Classic has its scheduler. */
        CAREFUL
    }

    private final Broker broker;
    private final Settings settings;
    private final Moment moment;
    private final Observer observer;
    private final Observer subscriber;
    private final List<Case> cases = new ArrayList<>();

    Round(Broker broker, Settings settings, Moment moment) {
        this.broker = broker;
        this.settings = settings;
        this.moment = moment;
        this.observer = new Observer(broker, null);
        this.subscriber = new Observer(broker, Application.CLIENT_ID);
    }

    Map<Case, Case.Result> play() throws Exception {
        try (broker; observer; subscriber; Relay relay = new Relay(broker)) {
            start();
            setUpCases();
            try (Application application = new Application(broker, relay.url())) {
                cases.forEach(application::begin);
                Stage.eventually("all branches are prepared", () -> broker.countPrepared() == countBranches());
                for (Case c : cases) {
                    c.beforeOutcome.run();
                }
                interrupt(application, relay);
                awaitEnd();
                assertThat(application.listRows()).containsExactlyInAnyOrderElementsOf(listCommitting());
            }
            if (moment == Moment.REPEATEDLY) {
                restart();
            }
            return judge();
        }
    }

    private void setUpCases() throws Exception {
        for (Way way : Way.list(broker.kind, subscriber)) {
            cases.add(new Case(way, true, broker, observer));
            // Artemis's client waits for other answers before it sends a rollback.
            if (moment != Moment.ANSWER_LOST) {
                cases.add(new Case(way, false, broker, observer));
            }
        }
        for (Case c : cases) {
            for (Way.Step step : c.way.steps()) {
                step.apply(c);
            }
        }
        subscriber.close();
    }

    private long countBranches() {
        return cases.stream().filter(c -> !c.isRefused).count();
    }

    private List<String> listCommitting() {
        return cases.stream().filter(c -> c.commits && !c.isRefused).map(c -> c.name).toList();
    }

    private void interrupt(Application application, Relay relay) throws Exception {
        switch (moment) {
            case UNDISTURBED -> decide(application);
            case SWEPT -> {
                awaitSweep();
                awaitSweep(); // The first one may not have reached all queues yet.
                decide(application);
            }
            case PREPARED -> {
                kill();
                application.release();
                Stage.eventually("the rows are committed",
                        () -> application.listRows().size() == listCommitting().size());
                start();
                application.awaitOutcomes();
            }
            case REPEATEDLY -> {
                restart();
                restart();
                decide(application);
            }
            case STOPPED -> {
                broker.jvm.ask("stop");
                restart();
                decide(application);
            }
            case CONSUMERS_FIRST -> {
                restart();
                for (Case c : cases) {
                    c.readEarly();
                }
                decide(application);
            }
            case ANSWER_LOST -> {
                relay.setDropping(true);
                application.release();
                Stage.eventually("the broker has answered", () -> relay.countDroppedAnswers() == countBranches());
                restart();
                relay.setDropping(false);
                application.awaitOutcomes();
            }
            case ANSWERED -> {
                decide(application);
                restart();
            }
            default -> throw new AssertionError(moment);
        }
    }

    private static void decide(Application application) throws Exception {
        application.release();
        application.awaitOutcomes();
    }

    /** Leaves a queue that deletes itself whatever the settings, and waits until it is gone. */
    private void awaitSweep() throws Exception {
        String queue = Broker.newName("unused");
        broker.jvm.ask("create-auto-delete " + queue);
        observer.session().createConsumer(observer.session().createQueue(queue)).close();
        Stage.eventually(queue + " is gone", () -> broker.jvm.ask("exists " + queue).equals("false"));
    }

    private void awaitEnd() {
        Stage.eventually("no branch is prepared", () -> broker.countPrepared() == 0);
        Group.awaitNoTransactions();
    }

    private void start() throws IOException {
        broker.start("-Dsettings=" + settings, "-DsweepsOften=" + (moment == Moment.SWEPT));
    }

    private void kill() {
        broker.jvm.kill();
        observer.close();
        subscriber.close();
    }

    private void restart() throws IOException {
        kill();
        start();
    }

    private Map<Case, Case.Result> judge() throws Exception {
        for (Case c : cases) {
            c.readLast();
        }
        Queue queue = observer.session().createQueue("ActiveMQ.DLQ");
        try (MessageConsumer consumer = observer.session().createConsumer(queue)) {
            List<String> deadLetters = observer.drain(queue, consumer);
            Map<Case, Case.Result> results = new LinkedHashMap<>();
            cases.forEach(c -> results.put(c, c.judge(deadLetters)));
            return results;
        }
    }
}
