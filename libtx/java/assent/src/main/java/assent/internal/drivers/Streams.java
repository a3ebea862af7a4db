package assent.internal.drivers;

import assent.internal.drivers.Faults.Risk;
import java.io.Closeable;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.io.Reader;
import java.io.Writer;
import java.sql.SQLException;

/** Makes the calls on a large object's stream pass through the branch, because they use the connection. */
final class Streams implements Branch.Leftover {
    private final Branch branch;
    private final Closeable stream;

    @FunctionalInterface
    private interface Read {
        int run() throws IOException;
    }

    @FunctionalInterface
    private interface Write {
        void run() throws IOException;
    }

    private Streams(Branch branch, Closeable stream) {
        this.branch = branch;
        this.stream = stream;
    }

    /**
     * Wraps a stream, and returns any other result unchanged. The transaction's end closes a stream that writes,
     * because it may have a buffer.
     */
    static Object guard(Branch branch, Object result) {
        if (!(result instanceof Closeable stream)) {
            return result;
        }
        Streams guard = new Streams(branch, stream);
        if (stream instanceof InputStream input) {
            return guard.wrap(input);
        } else if (stream instanceof Reader reader) {
            return guard.wrap(reader);
        }
        branch.track(guard, branch);
        return stream instanceof Writer writer ? guard.wrap(writer) : guard.wrap((OutputStream) stream);
    }

    @Override
    public void closeTarget() throws SQLException {
        translate(() -> {
            stream.close();
            return 0;
        });
    }

    private InputStream wrap(InputStream input) {
        return new InputStream() {
            @Override
            public int read() throws IOException {
                return pass(Risk.FETCHES, input::read);
            }

            @Override
            public int read(byte[] buffer, int offset, int length) throws IOException {
                return pass(Risk.FETCHES, () -> input.read(buffer, offset, length));
            }

            @Override
            public void close() throws IOException {
                closeEarly();
            }
        };
    }

    private Reader wrap(Reader reader) {
        return new Reader() {
            @Override
            public int read(char[] buffer, int offset, int length) throws IOException {
                return pass(Risk.FETCHES, () -> reader.read(buffer, offset, length));
            }

            @Override
            public void close() throws IOException {
                closeEarly();
            }
        };
    }

    private OutputStream wrap(OutputStream output) {
        return new OutputStream() {
            @Override
            public void write(int value) throws IOException {
                send(() -> output.write(value));
            }

            @Override
            public void write(byte[] buffer, int offset, int length) throws IOException {
                send(() -> output.write(buffer, offset, length));
            }

            @Override
            public void flush() throws IOException {
                send(output::flush);
            }

            @Override
            public void close() throws IOException {
                closeEarly();
            }
        };
    }

    private Writer wrap(Writer writer) {
        return new Writer() {
            @Override
            public void write(char[] buffer, int offset, int length) throws IOException {
                send(() -> writer.write(buffer, offset, length));
            }

            @Override
            public void flush() throws IOException {
                send(writer::flush);
            }

            @Override
            public void close() throws IOException {
                closeEarly();
            }
        };
    }

    private void send(Write write) throws IOException {
        pass(Risk.EXECUTES, () -> {
            write.run();
            return 0;
        });
    }

    private int pass(Risk risk, Read call) throws IOException {
        try {
            return branch.pass(risk, () -> translate(call));
        } catch (SQLException e) {
            throw new IOException(e.getMessage(), e);
        }
    }

    private void closeEarly() throws IOException {
        try {
            branch.tidy(() -> {
                branch.forget(this);
                closeTarget();
                return null;
            });
        } catch (SQLException e) {
            throw new IOException(e.getMessage(), e);
        }
    }

    private static int translate(Read call) throws SQLException {
        try {
            return call.run();
        } catch (IOException e) {
            throw e.getCause() instanceof SQLException cause ? cause : new SQLException(e.getMessage(), e);
        }
    }
}
