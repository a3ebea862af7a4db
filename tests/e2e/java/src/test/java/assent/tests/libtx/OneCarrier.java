package assent.tests.libtx;

import static org.assertj.core.api.Assertions.assertThat;

import assent.NamedLock;
import assent.tests.Stage;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Executor;
import java.util.concurrent.Executors;

/** Lets virtual threads wait for a paused coordinator in every way. If one pinned the carrier, no other could run. */
final class OneCarrier {
    private final Executor threads;
    private final List<Background<?>> waiters = new ArrayList<>();

    private OneCarrier(Executor threads) {
        this.threads = threads;
    }

    public static void main(String[] arguments) throws Exception {
        try (Banks banks = new Banks(); Banks unconnected = new Banks()) {
            new OneCarrier(Executors.newVirtualThreadPerTaskExecutor()).run(banks, unconnected);
        }
    }

    private void run(Banks banks, Banks unconnected) throws Exception {
        NamedLock checked = banks.assent().lock("checked");
        NamedLock released = banks.assent().lock("released");
        banks.begin();
        String id = banks.assent().transaction().id();
        banks.rollback();
        CountDownLatch worked = new CountDownLatch(1);
        CountDownLatch paused = new CountDownLatch(1);
        Background<Boolean> commit = new Background<>(threads, () -> {
            banks.beginTransfer(Stage.A, Stage.M, 1);
            worked.countDown();
            paused.await();
            banks.commit();
            return Thread.interrupted();
        });
        Stage.eventually("the transfer is ready", () -> worked.getCount() == 0 || commit.isDone());

        try (Stage.Pause pause = Stage.pauseCoordinator()) {
            paused.countDown();
            commit.awaitIn("commit").interrupt();
            waiters.add(commit);
            waitIn("begin", () -> {
                unconnected.begin();
                unconnected.rollback();
            });
            waitIn("lock", () -> {
                banks.begin();
                banks.assent().transaction().lock("in a transaction");
                banks.commit();
            });
            waitIn("lock", () -> banks.assent().lock("alone").close());
            waitIn("check", checked::check);
            waitIn("close", released::close);
            waitIn("outcome", () -> banks.assent().outcome(id));
            waitIn("ping", banks.assent()::ping);

            assertThat(new Background<>(threads, () -> "progress").get()).isEqualTo("progress");
            assertThat(waiters).noneMatch(Background::isDone);
            pause.resume();
        }

        for (Background<?> waiter : waiters) {
            waiter.get();
        }
        assertThat(commit.get()).as("the interrupt stays set").isTrue();
        checked.close();
    }

    private void waitIn(String method, Wait wait) {
        waiters.add(new Background<>(threads, () -> {
            wait.run();
            return null;
        }).awaitIn(method));
    }

    private interface Wait {
        void run() throws Exception;
    }
}
