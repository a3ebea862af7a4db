package assent.tests.jdbc;

import java.net.InetAddress;
import java.net.Socket;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import javax.net.SocketFactory;

/** Gives a test the sockets of pgjdbc, whose property {@code socketFactory} must name this class. */
public final class Sockets extends SocketFactory {
    private static final List<Socket> OPENED = new CopyOnWriteArrayList<>();

    static Socket find(int localPort) {
        return OPENED.stream().filter(socket -> socket.getLocalPort() == localPort).findAny().orElseThrow();
    }

    @Override
    public Socket createSocket() {
        Socket socket = new Socket();
        OPENED.add(socket);
        return socket;
    }

    @Override
    public Socket createSocket(String host, int port) {
        throw new UnsupportedOperationException();
    }

    @Override
    public Socket createSocket(String host, int port, InetAddress localHost, int localPort) {
        throw new UnsupportedOperationException();
    }

    @Override
    public Socket createSocket(InetAddress host, int port) {
        throw new UnsupportedOperationException();
    }

    @Override
    public Socket createSocket(InetAddress host, int port, InetAddress localHost, int localPort) {
        throw new UnsupportedOperationException();
    }
}
