package assent.tests.jdbc;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static org.assertj.core.api.Assertions.assertThat;

import com.zaxxer.hikari.HikariDataSource;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.net.URI;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.UnaryOperator;

/** Stands between a pool and its server. It counts round trips, and can change requests and swallow answers. */
final class Relay implements AutoCloseable {
    final AtomicInteger requests = new AtomicInteger();
    volatile boolean isSilent;
    volatile UnaryOperator<String> edit = request -> request;
    volatile String lastRequest;

    private final ServerSocket listener = new ServerSocket(0, 16, InetAddress.getLoopbackAddress());
    private final List<Socket> sockets = new CopyOnWriteArrayList<>();

    /** Points a pool that has not started at the relay. */
    Relay(HikariDataSource pool) throws IOException {
        int port = URI.create(pool.getJdbcUrl().substring("jdbc:".length())).getPort();
        pool.setJdbcUrl(pool.getJdbcUrl().replace(":" + port, ":" + listener.getLocalPort()));
        start(() -> {
            while (true) {
                connect(listener.accept(), new Socket(InetAddress.getLoopbackAddress(), port));
            }
        });
    }

    interface Work {
        void run() throws Exception;
    }

    /** New connections and periodic refreshes only add requests, so the least number counts. */
    void assertRequests(int expected, Work work) throws Exception {
        int least = Integer.MAX_VALUE;
        for (int i = 0; i < 200 && least > expected; i++) {
            requests.set(0);
            work.run();
            least = Math.min(least, requests.get());
        }
        assertThat(least).isEqualTo(expected);
    }

    private void connect(Socket client, Socket server) {
        AtomicBoolean awaitsAnswer = new AtomicBoolean();
        sockets.addAll(List.of(client, server));
        start(() -> copy(client, server, request -> {
            requests.addAndGet(awaitsAnswer.getAndSet(true) ? 0 : 1);
            lastRequest = request;
            return edit.apply(request);
        }));
        start(() -> copy(server, client, answer -> {
            awaitsAnswer.set(false);
            return isSilent ? "" : answer;
        }));
    }

    private static void copy(Socket from, Socket to, UnaryOperator<String> filter) throws IOException {
        try (from; to) {
            to.setTcpNoDelay(true);
            byte[] buffer = new byte[1 << 16];
            for (int n = from.getInputStream().read(buffer); n >= 0; n = from.getInputStream().read(buffer)) {
                to.getOutputStream().write(filter.apply(new String(buffer, 0, n, ISO_8859_1)).getBytes(ISO_8859_1));
            }
        }
    }

    private interface Job {
        void run() throws IOException;
    }

    private static void start(Job job) {
        new Thread(() -> {
            try {
                job.run();
            } catch (IOException closed) {
                return;
            }
        }).start();
    }

    @Override
    public void close() throws IOException {
        listener.close();
        for (Socket socket : sockets) {
            socket.close();
        }
    }
}
