package assent.spring.web;

import assent.internal.backend.HookCall;
import java.io.EOFException;
import java.io.FilterInputStream;
import java.io.IOException;
import java.io.InputStream;
import org.springframework.http.HttpHeaders;
import org.springframework.http.HttpStatus;
import org.springframework.http.HttpStatusCode;
import org.springframework.http.client.ClientHttpResponse;

/** A response with a yes vote. It withdraws the vote if its body breaks off, because the program may then resend. */
final class WatchedResponse implements ClientHttpResponse {
    private final ClientHttpResponse response;
    private final HookCall call;
    private long missingBytes;
    private volatile boolean isClosed;

    private interface Read<T> {
        T run() throws IOException;
    }

    WatchedResponse(ClientHttpResponse response, HookCall call) throws IOException {
        this.response = response;
        this.call = call;
        HttpStatusCode status = response.getStatusCode();
        if (Transports.hidesEarlyEnd(response) && status != HttpStatus.NO_CONTENT
                && status != HttpStatus.NOT_MODIFIED) {
            missingBytes = response.getHeaders().getContentLength();
        }
    }

    @Override
    public HttpStatusCode getStatusCode() throws IOException {
        return response.getStatusCode();
    }

    @Override
    public String getStatusText() throws IOException {
        return response.getStatusText();
    }

    @Override
    public HttpHeaders getHeaders() {
        return response.getHeaders();
    }

    /** Does not watch the opening of an error's body, because HttpURLConnection throws if there is none. */
    @Override
    public InputStream getBody() throws IOException {
        return new Body(getStatusCode().isError() ? response.getBody() : watch(response::getBody));
    }

    @Override
    public void close() {
        isClosed = true;
        response.close();
    }

    private <T> T watch(Read<T> read) throws IOException {
        try {
            return read.run();
        } catch (IOException | RuntimeException e) {
            if (!isClosed) {
                call.fail(e.toString(), true);
            }
            throw e;
        }
    }

    private final class Body extends FilterInputStream {
        Body(InputStream body) {
            super(body);
        }

        @Override
        public int read() throws IOException {
            return watch(() -> {
                int value = in.read();
                count(value < 0 ? -1 : 1);
                return value;
            });
        }

        @Override
        public int read(byte[] buffer, int offset, int length) throws IOException {
            return watch(() -> (int) count(in.read(buffer, offset, length)));
        }

        @Override
        public long skip(long length) throws IOException {
            return watch(() -> count(in.skip(length)));
        }

        @Override
        public void close() throws IOException {
            isClosed = true;
            in.close();
        }

        /** Counts the bytes that were read. At the end, which is a negative size, it throws if some are missing. */
        private long count(long size) throws EOFException {
            if (size < 0 && missingBytes > 0) {
                throw new EOFException("the response lacks its last " + missingBytes + " bytes");
            }
            missingBytes -= Math.max(size, 0);
            return size;
        }
    }
}
