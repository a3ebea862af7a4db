package assent.servlet;

import assent.Call;
import jakarta.servlet.http.HttpServletResponse;
import jakarta.servlet.http.HttpServletResponseWrapper;
import java.util.Arrays;
import java.util.Set;
import java.util.TreeSet;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/**
 * Keeps the filter's headers, whatever the handler sets. A cache must neither store a vote nor answer a call with
 * another request's response, and a gateway must not relay an inner service's vote.
 */
final class GuardedResponse extends HttpServletResponseWrapper {
    private static final String VARY = "Vary";
    private static final String CACHE_CONTROL = "Cache-Control";

    private final boolean isCall;

    GuardedResponse(HttpServletResponse response, boolean isCall) {
        super(response);
        this.isCall = isCall;
        addOwnHeaders();
    }

    @Override
    public void setHeader(String name, String value) {
        if (VARY.equalsIgnoreCase(name)) {
            setVary(Stream.ofNullable(value));
        } else if (!isOwn(name)) {
            super.setHeader(name, value);
        }
    }

    @Override
    public void addHeader(String name, String value) {
        if (VARY.equalsIgnoreCase(name)) {
            setVary(Stream.concat(getHeaders(VARY).stream(), Stream.ofNullable(value)));
        } else if (!isOwn(name)) {
            super.addHeader(name, value);
        }
    }

    @Override
    public void reset() {
        super.reset();
        addOwnHeaders();
    }

    private boolean isOwn(String name) {
        return Call.VOTE_HEADER.equalsIgnoreCase(name) || isCall && CACHE_CONTROL.equalsIgnoreCase(name);
    }

    private void addOwnHeaders() {
        setVary(getHeaders(VARY).stream());
        if (isCall) {
            super.setHeader(CACHE_CONTROL, "no-store");
        }
    }

    /** Writes one line, because nginx before 1.23 reads only the last. */
    private void setVary(Stream<String> lines) {
        Set<String> seen = new TreeSet<>(String.CASE_INSENSITIVE_ORDER);
        String names = Stream.concat(lines, Stream.of(Call.CONTEXT_HEADER))
                .flatMap(line -> Arrays.stream(line.split(",")))
                .map(String::strip)
                .filter(name -> !name.isEmpty() && seen.add(name))
                .collect(Collectors.joining(", "));
        super.setHeader(VARY, seen.contains("*") ? "*" : names);
    }
}
