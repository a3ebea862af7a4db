package assent.servlet;

import assent.AssentException;
import jakarta.servlet.AsyncContext;
import jakarta.servlet.RequestDispatcher;
import jakarta.servlet.ServletException;
import jakarta.servlet.ServletRequest;
import jakarta.servlet.ServletResponse;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpUpgradeHandler;
import java.io.IOException;
import java.util.Optional;

/** The handler's request in a joined transaction. It refuses whatever would go on after the vote. */
final class JoinedRequest extends ContextlessRequest {
    private final HeldResponse response;
    private Throwable handledFailure;

    JoinedRequest(HttpServletRequest request, HeldResponse response) {
        super(request);
        this.response = response;
    }

    @Override
    public void setAttribute(String name, Object value) {
        if (value instanceof Throwable error && HandledErrors.isFailure(name, error)) {
            handledFailure = error;
        }
        super.setAttribute(name, value);
    }

    /** Returns the handler's exception if the application's error handler has answered in its place. */
    Optional<Throwable> findHandledFailure() {
        return Optional.ofNullable(handledFailure);
    }

    @Override
    public AsyncContext startAsync() {
        throw refuseAsync();
    }

    @Override
    public AsyncContext startAsync(ServletRequest asyncRequest, ServletResponse asyncResponse) {
        throw refuseAsync();
    }

    @Override
    public <T extends HttpUpgradeHandler> T upgrade(Class<T> handlerClass) {
        throw response.refuse("switches protocols");
    }

    /** Refuses a forward, because a container closes its own response at the end of one, before the vote. */
    @Override
    public RequestDispatcher getRequestDispatcher(String path) {
        RequestDispatcher dispatcher = super.getRequestDispatcher(path);
        return dispatcher == null ? null : new RequestDispatcher() {
            @Override
            public void forward(ServletRequest from, ServletResponse to) {
                throw response.refuse("forwards its request");
            }

            @Override
            public void include(ServletRequest from, ServletResponse to) throws IOException, ServletException {
                dispatcher.include(from, to);
            }
        };
    }

    AssentException refuseAsync() {
        return response.refuse("is asynchronous, and work on another thread commits by itself");
    }
}
