package assent.spring.web;

import assent.internal.patches.Patches;
import assent.internal.rules.Causes;
import java.net.ConnectException;
import java.net.NoRouteToHostException;
import java.net.SocketTimeoutException;
import java.net.UnknownHostException;
import java.net.http.HttpClient;
import java.net.http.HttpConnectTimeoutException;
import java.util.Arrays;
import java.util.List;
import java.util.Set;
import javax.net.ssl.SSLHandshakeException;
import org.springframework.http.HttpMethod;
import org.springframework.http.HttpRequest;
import org.springframework.http.client.AbstractClientHttpRequestFactoryWrapper;
import org.springframework.http.client.ClientHttpRequestFactory;
import org.springframework.http.client.ClientHttpResponse;
import org.springframework.http.client.JdkClientHttpRequestFactory;
import org.springframework.http.client.SimpleClientHttpRequestFactory;
import org.springframework.http.client.support.HttpRequestWrapper;
import org.springframework.util.ReflectionUtils;

/** Knows what the HTTP libraries do below an interceptor. */
final class Transports {
    /** Apache's and Reactor's timeouts for a new or a pooled connection. */
    private static final Set<String> CONNECT_TIMEOUTS =
            Set.of("ConnectTimeoutException", "ConnectionRequestTimeoutException", "PoolAcquireTimeoutException");

    private Transports() {}

    /** Returns false only if this error proves that the request has not left. */
    static boolean maybeSent(Exception error) {
        List<Throwable> causes = Causes.of(error);
        return causes.stream().noneMatch(Transports::failedToConnect)
                || causes.stream().anyMatch(Transports::followsAResend);
    }

    private static boolean failedToConnect(Throwable error) {
        return error instanceof ConnectException || error instanceof NoRouteToHostException
                || error instanceof UnknownHostException || error instanceof SSLHandshakeException
                || error instanceof HttpConnectTimeoutException
                || error instanceof SocketTimeoutException && "connect timed out".equalsIgnoreCase(error.getMessage())
                || CONNECT_TIMEOUTS.contains(error.getClass().getSimpleName());
    }

    /** Recognizes the error of a second attempt. HttpURLConnection resends if the server hangs up, and hides that. */
    private static boolean followsAResend(Throwable error) {
        return Arrays.stream(error.getStackTrace()).anyMatch(frame -> frame.getClassName().startsWith("sun.net.www.")
                && (frame.getMethodName().startsWith("parseHTTP") || frame.getMethodName().equals("followRedirect")));
    }

    /** Recognizes HttpURLConnection, which takes a closed connection for the body's end, despite Content-Length. */
    static boolean hidesEarlyEnd(ClientHttpResponse response) {
        return response.getClass().getName().equals("org.springframework.http.client.SimpleClientHttpResponse");
    }

    /** Returns whether the request's factory is known to follow redirects. Spring has no public way to ask. */
    static boolean followsRedirects(HttpRequest request) {
        HttpRequest original = request;
        while (original instanceof HttpRequestWrapper wrapper) {
            original = wrapper.getRequest();
        }
        Object factory = readField(original, original.getClass(), "requestFactory", ClientHttpRequestFactory.class);
        while (factory instanceof AbstractClientHttpRequestFactoryWrapper wrapper) {
            factory = wrapper.getDelegate();
        }
        if (factory instanceof JdkClientHttpRequestFactory) {
            Object client = readField(factory, JdkClientHttpRequestFactory.class, "httpClient", HttpClient.class);
            return client instanceof HttpClient jdk && jdk.followRedirects() != HttpClient.Redirect.NEVER;
        }
        return factory != null && factory.getClass() == SimpleClientHttpRequestFactory.class
                && request.getMethod() == HttpMethod.GET;
    }

    private static Object readField(Object target, Class<?> type, String name, Class<?> kind) {
        return Patches.findField(type, name, kind).map(field -> ReflectionUtils.getField(field, target)).orElse(null);
    }
}
