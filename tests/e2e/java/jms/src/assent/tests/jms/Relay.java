package assent.tests.jms;

import java.io.DataInputStream;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.util.concurrent.atomic.AtomicInteger;

/** Passes connections on to a broker, and can drop what the broker sends. */
final class Relay implements AutoCloseable {
    private static final InetAddress LOOPBACK = InetAddress.getLoopbackAddress();

    private final ServerSocket listener = new ServerSocket(0, 50, LOOPBACK);
    private final int brokerPort;
    private final int answerType;
    private final AtomicInteger droppedAnswers = new AtomicInteger();
    private volatile boolean isDropping;

    private interface Job {
        void run() throws IOException;
    }

    Relay(Broker broker) throws IOException {
        brokerPort = broker.port;
        answerType = broker.kind.choose(55, 30); // SESS_XA_RESP, and OpenWire's RESPONSE
        spawn(() -> {
            while (true) {
                Socket client = listener.accept();
                spawn(() -> serve(client));
            }
        });
    }

    String url() {
        return "tcp://127.0.0.1:" + listener.getLocalPort();
    }

    void setDropping(boolean value) {
        isDropping = value;
    }

    /** Returns the most answers to XA calls that one connection has lost. */
    int countDroppedAnswers() {
        return droppedAnswers.get();
    }

    private static void spawn(Job job) {
        Thread thread = new Thread(() -> {
            try {
                job.run();
            } catch (IOException closed) {
                // The job has closed its sockets, so the other side sees the end too.
            }
        }, "relay");
        thread.setDaemon(true);
        thread.start();
    }

    private void serve(Socket client) throws IOException {
        try (client; Socket broker = new Socket(LOOPBACK, brokerPort)) {
            client.setTcpNoDelay(true);
            broker.setTcpNoDelay(true);
            spawn(() -> {
                try (broker) {
                    client.getInputStream().transferTo(broker.getOutputStream());
                }
            });
            passFrames(new DataInputStream(broker.getInputStream()), client);
        }
    }

    /** In both protocols, a frame begins with its length and its type. */
    private void passFrames(DataInputStream broker, Socket client) throws IOException {
        int dropped = 0;
        while (true) {
            int length = broker.readInt();
            byte[] frame = ByteBuffer.allocate(Integer.BYTES + length).putInt(length).array();
            broker.readFully(frame, Integer.BYTES, length);
            if (!isDropping) {
                client.getOutputStream().write(frame);
            } else if (frame[Integer.BYTES] == answerType) {
                droppedAnswers.accumulateAndGet(++dropped, Math::max);
            }
        }
    }

    @Override
    public void close() throws IOException {
        listener.close();
    }
}
