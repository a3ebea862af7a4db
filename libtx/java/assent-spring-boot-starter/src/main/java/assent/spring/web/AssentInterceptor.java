package assent.spring.web;

import assent.Assent;
import assent.AssentException;
import assent.AssentTransaction;
import assent.Call;
import assent.internal.core.ServiceCall;
import java.io.IOException;
import java.net.URI;
import java.util.Collections;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.WeakHashMap;
import java.util.function.Consumer;
import org.springframework.http.HttpHeaders;
import org.springframework.http.HttpMethod;
import org.springframework.http.HttpRequest;
import org.springframework.http.HttpStatusCode;
import org.springframework.http.client.ClientHttpRequestExecution;
import org.springframework.http.client.ClientHttpRequestInterceptor;
import org.springframework.http.client.ClientHttpResponse;
import org.springframework.http.client.support.HttpRequestWrapper;
import org.springframework.web.client.RestClientResponseException;

/**
 * Makes the requests of a {@code RestClient} or {@code RestTemplate} to the given services a part of the thread's
 * transaction. Other requests pass unchanged.
 *
 * <p>A response without a yes vote becomes a {@link RestClientResponseException}. Its cause is an
 * {@link AssentException}, or an {@link IOException} after a proxy's 502, 503 or 504. A request without a whole
 * response fails as it would without Assent. Each of these forbids the commit, and all further calls.
 *
 * <p><b>The client's request factory must not follow redirects.</b> It would do so unseen by any interceptor, drop the
 * vote, and send the context to the new address. The interceptor refuses a call if it can see that the factory does.
 */
public final class AssentInterceptor implements ClientHttpRequestInterceptor {
    private static final Set<Integer> PROXY_STATUSES = Set.of(502, 503, 504);
    private static final Set<HttpMethod> READS = Set.of(HttpMethod.GET, HttpMethod.HEAD, HttpMethod.OPTIONS);

    /** A request's attribute: a transaction, or {@link #OUTSIDE}. */
    private static final String TRANSACTION = AssentInterceptor.class.getName() + ".transaction";
    private static final Object OUTSIDE = new Object();

    /** The contexts of all interceptors' calls. An entry lasts while a copy of its header does. */
    private static final Set<String> ISSUED =
            Collections.synchronizedSet(Collections.newSetFromMap(new WeakHashMap<>()));

    private final Assent assent;
    private final Services services;
    private final boolean isStrict;

    /**
     * Creates an interceptor that any number of clients and threads may share.
     *
     * @param services each service's name and base URL, such as "stock" and "http://stock:8000/api"
     * @throws IllegalArgumentException if a URL is invalid
     */
    public AssentInterceptor(Assent assent, Map<String, String> services) {
        this(Objects.requireNonNull(assent, "assent"), new Services(services), false);
    }

    private AssentInterceptor(Assent assent, Services services, boolean isStrict) {
        this.assent = assent;
        this.services = services;
        this.isStrict = isStrict;
    }

    /**
     * Returns an interceptor that also refuses a request to a service from a thread without a transaction, unless it
     * is marked {@link #outside} or its method is GET, HEAD or OPTIONS.
     */
    public AssentInterceptor strict() {
        return new AssentInterceptor(assent, services, true);
    }

    /** Returns the {@code attributes()} of a request that another thread sends for this transaction. */
    public static Consumer<Map<String, Object>> in(AssentTransaction transaction) {
        Objects.requireNonNull(transaction, "transaction");
        return attributes -> attributes.put(TRANSACTION, transaction);
    }

    /** Returns the {@code attributes()} of a request that takes no part in a transaction, and commits by itself. */
    public static Consumer<Map<String, Object>> outside() {
        return attributes -> attributes.put(TRANSACTION, OUTSIDE);
    }

    @Override
    public ClientHttpResponse intercept(HttpRequest original, byte[] body, ClientHttpRequestExecution execution)
            throws IOException {
        if (original instanceof CallRequest) { // The client has this interceptor twice.
            return execution.execute(original, body);
        }
        HttpRequest request = dropCopiedContext(original);
        AssentTransaction transaction = findTransaction(request.getAttributes());
        boolean needsTransaction = isStrict && !READS.contains(request.getMethod());
        if (request.getAttributes().get(TRANSACTION) == OUTSIDE || transaction == null && !needsTransaction) {
            return execution.execute(request, body);
        }
        URI url = services.resolve(request.getURI());
        HttpRequest resolved = url.equals(request.getURI()) ? request : new ResolvedRequest(request, url);
        Optional<String> service = services.find(url);
        if (service.isEmpty()) {
            return execution.execute(resolved, body);
        }
        if (transaction == null) {
            throw new IllegalStateException(service.get() + ": this thread has no transaction, so the request would "
                    + "commit by itself; give it the attributes AssentInterceptor.in(transaction) or outside()");
        }
        ServiceCall call = (ServiceCall) transaction.call(service.get());
        if (Transports.followsRedirects(request)) {
            throw call.refuse("this HTTP client follows redirects, and a redirected request would commit by itself; "
                    + "give the client a request factory that does not follow them");
        }
        return send(call, resolved, body, execution);
    }

    /**
     * Refuses a request of a client that cannot take part, if it may write to a service during a transaction. A strict
     * interceptor refuses it on any thread, because it cannot see the transaction of another one.
     */
    void checkOtherClient(String client, HttpMethod method, URI url, Map<String, Object> attributes) {
        AssentTransaction transaction = findTransaction(attributes);
        if (transaction == null && !isStrict || attributes.get(TRANSACTION) == OUTSIDE || READS.contains(method)) {
            return;
        }
        Optional<String> service = services.find(services.resolve(url));
        if (service.isPresent() && transaction == null) {
            throw new IllegalStateException(service.get() + ": a request of " + client + " would commit by itself; use "
                    + "RestClient, or give it the attributes AssentInterceptor.outside()");
        }
        if (service.isPresent()) {
            throw ((ServiceCall) transaction.call(service.get())).refuse("a request of " + client + " would commit "
                    + "by itself; use RestClient, or give it the attributes AssentInterceptor.outside()");
        }
    }

    /** Returns the request's transaction, or else the thread's, or null. */
    private AssentTransaction findTransaction(Map<String, Object> attributes) {
        return attributes.get(TRANSACTION) instanceof AssentTransaction given ? given
                : assent.findTransaction().orElse(null);
    }

    /** Drops a context that an interceptor has issued. Keeps that of a call opened by hand, or from a gateway. */
    private static HttpRequest dropCopiedContext(HttpRequest request) {
        String context = request.getHeaders().getFirst(Call.CONTEXT_HEADER);
        if (context == null || !ISSUED.contains(context)) {
            return request;
        }
        HttpHeaders others = new HttpHeaders(); // remove() has another signature in Spring 6.
        request.getHeaders().forEach((name, values) -> {
            if (!name.equalsIgnoreCase(Call.CONTEXT_HEADER)) {
                others.addAll(name, values);
            }
        });
        return new HttpRequestWrapper(request) {
            @Override
            public HttpHeaders getHeaders() {
                return others;
            }
        };
    }

    private static ClientHttpResponse send(ServiceCall call, HttpRequest request, byte[] body,
            ClientHttpRequestExecution execution) throws IOException {
        ClientHttpResponse response = null;
        HttpStatusCode status;
        try {
            ISSUED.add(call.context());
            call.noteSending();
            response = execution.execute(new CallRequest(request, call.context()), body);
            status = response.getStatusCode(); // Some clients wait for the response only here.
        } catch (IOException | RuntimeException e) {
            call.fail(e.toString(), Transports.maybeSent(e));
            if (response != null) {
                response.close();
            }
            throw e;
        }
        String vote = response.getHeaders().getFirst(Call.VOTE_HEADER);
        if (vote == null && PROXY_STATUSES.contains(status.value())) {
            call.fail("a proxy has answered " + status.value(), true);
            throw FailedResponse.read(response)
                    .toException(new IOException("the service is unavailable, or its response is lost"));
        }
        try {
            call.accept(vote);
        } catch (AssentException e) {
            throw FailedResponse.read(response).toException(e);
        }
        return request.getMethod() == HttpMethod.HEAD ? response : new WatchedResponse(response, call);
    }

    private static final class ResolvedRequest extends HttpRequestWrapper {
        private final URI url;

        ResolvedRequest(HttpRequest request, URI url) {
            super(request);
            this.url = url;
        }

        @Override
        public URI getURI() {
            return url;
        }
    }

    /**
     * Has headers of its own, so that an interceptor that repeats the request never sends a used context. Spring 6
     * would send that repetition past this interceptor, so the original gets a context that the service refuses.
     */
    private static final class CallRequest extends HttpRequestWrapper {
        private final HttpHeaders headers = new HttpHeaders();

        CallRequest(HttpRequest request, String context) {
            super(request);
            request.getHeaders().forEach(headers::addAll);
            headers.set(Call.CONTEXT_HEADER, context);
            String own = headers.getCacheControl();
            headers.setCacheControl((own == null ? "" : own + ", ") + "no-cache, no-store");
            request.getHeaders().set(Call.CONTEXT_HEADER, "repeated");
        }

        @Override
        public HttpHeaders getHeaders() {
            return headers;
        }
    }
}
