package assent.servlet;

import assent.AssentException;
import assent.internal.backend.Errors;
import jakarta.servlet.ServletOutputStream;
import jakarta.servlet.WriteListener;
import jakarta.servlet.http.HttpServletResponse;
import jakarta.servlet.http.HttpServletResponseWrapper;
import java.io.ByteArrayOutputStream;
import java.io.CharArrayWriter;
import java.io.IOException;
import java.io.PrintWriter;
import java.io.Writer;

/**
 * The handler's response in a joined transaction. The status and headers go straight to the container's response.
 * Whatever could commit that one waits for {@link #send}, so that the vote can still be added.
 */
final class HeldResponse extends HttpServletResponseWrapper {
    private static final int MAX_BODY_MIB = 16;
    private static final String EVENT_STREAM = "text/event-stream";

    /** A call of sendError() or sendRedirect(). */
    private interface Ending {
        void send() throws IOException;
    }

    // Text stays text, so that the container's own writer encodes it.
    private final ByteArrayOutputStream bytes = new ByteArrayOutputStream();
    private final CharArrayWriter text = new CharArrayWriter();
    private final ServletOutputStream stream = new HeldStream();
    private final PrintWriter writer = new PrintWriter(new HeldWriter());
    private Ending ending;
    private volatile AssentException refusal;

    HeldResponse(HttpServletResponse response) {
        super(response);
    }

    /** Forbids a yes vote, even if the handler catches the exception that this returns. */
    AssentException refuse(String what) {
        if (refusal == null) {
            refusal = Errors.of(AssentException.Code.REFUSED, "the handler " + what + "; a service must return one "
                    + "whole response on the request's thread, so change it, or send this request outside of the "
                    + "transaction");
        }
        return refusal;
    }

    /** Throws unless the whole response is still here. */
    void checkHeld() {
        if (refusal != null) {
            throw refusal;
        }
        if (super.isCommitted()) {
            throw refuse("has sent its response past the filter");
        }
    }

    void send() throws IOException {
        if (bytes.size() > 0) {
            bytes.writeTo(super.getOutputStream());
        }
        if (text.size() > 0) {
            text.writeTo(super.getWriter());
        }
        if (ending != null) {
            ending.send();
        }
    }

    @Override
    public ServletOutputStream getOutputStream() throws IOException {
        super.getOutputStream(); // throws after getWriter()
        return stream;
    }

    @Override
    public PrintWriter getWriter() throws IOException {
        super.getWriter(); // settles the charset, and throws after getOutputStream()
        return writer;
    }

    /** Sends nothing, and does not take the flush for a stream, because Spring flushes after each body. */
    @Override
    public void flushBuffer() {
        checkRoom(0);
    }

    @Override
    public boolean isCommitted() {
        return ending != null || super.isCommitted();
    }

    @Override
    public void resetBuffer() {
        checkNotEnded();
        bytes.reset();
        text.reset();
    }

    @Override
    public void reset() {
        resetBuffer();
        super.reset();
    }

    @Override
    public void setStatus(int status) {
        if (ending == null) {
            super.setStatus(status);
        }
    }

    @Override
    public void sendError(int status) {
        if (status >= SC_OK) { // Tomcat takes 103 as a request for early hints.
            end(status, true, () -> super.sendError(status));
        }
    }

    @Override
    public void sendError(int status, String message) {
        if (status >= SC_OK) {
            end(status, true, () -> super.sendError(status, message));
        }
    }

    @Override
    public void sendRedirect(String location) {
        end(SC_FOUND, true, () -> super.sendRedirect(location));
    }

    // Only Servlet 6.1 has the next three.

    @Override
    public void sendRedirect(String location, int status) {
        sendRedirect(location, status, true);
    }

    @Override
    public void sendRedirect(String location, boolean clearsBuffer) {
        sendRedirect(location, SC_FOUND, clearsBuffer);
    }

    @Override
    public void sendRedirect(String location, int status, boolean clearsBuffer) {
        end(status, clearsBuffer, () -> super.sendRedirect(location, status, clearsBuffer));
    }

    private void end(int status, boolean clearsBuffer, Ending how) {
        checkNotEnded();
        if (clearsBuffer) {
            resetBuffer();
        }
        setStatus(status);
        ending = how;
    }

    private void checkNotEnded() {
        if (ending != null) {
            throw new IllegalStateException("the response has ended with sendError() or sendRedirect()");
        }
    }

    /** Refuses a stream or too large a body. It throws unchecked, because a PrintWriter would hide an IOException. */
    private void checkRoom(int size) {
        String type = getContentType();
        if (type != null && type.regionMatches(true, 0, EVENT_STREAM, 0, EVENT_STREAM.length())) {
            throw refuse("streams its response");
        }
        if (size > (MAX_BODY_MIB << 20) - bytes.size() - text.size()) {
            throw refuse("writes more than " + MAX_BODY_MIB + " MiB");
        }
    }

    private final class HeldStream extends ServletOutputStream {
        @Override
        public void write(int value) {
            write(new byte[] {(byte) value}, 0, 1);
        }

        @Override
        public void write(byte[] data, int offset, int length) {
            if (ending == null) {
                checkRoom(length);
                bytes.write(data, offset, length);
            }
        }

        @Override
        public boolean isReady() {
            return true;
        }

        @Override
        public void setWriteListener(WriteListener listener) {
            throw refuse("streams its response");
        }
    }

    private final class HeldWriter extends Writer {
        @Override
        public void write(char[] data, int offset, int length) {
            if (ending == null) {
                checkRoom(length);
                text.write(data, offset, length);
            }
        }

        @Override
        public void flush() {}

        @Override
        public void close() {}
    }
}
