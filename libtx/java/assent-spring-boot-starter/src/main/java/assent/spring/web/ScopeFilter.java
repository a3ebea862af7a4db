package assent.spring.web;

import assent.Assent;
import assent.AssentTransaction;
import assent.internal.rules.Gate;
import assent.internal.spring.RequestScope;
import jakarta.servlet.Filter;
import jakarta.servlet.FilterChain;
import jakarta.servlet.ServletException;
import jakarta.servlet.ServletRequest;
import jakarta.servlet.ServletResponse;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionStatus;

/**
 * Runs a joined request as if a {@code @Transactional} method had called its handler. Otherwise each transactional
 * method would get an entity manager of its own, and could overwrite what an earlier one has not flushed yet.
 */
final class ScopeFilter implements Filter {
    private final Assent assent;
    private final PlatformTransactionManager manager;

    ScopeFilter(Assent assent, PlatformTransactionManager manager) {
        this.assent = assent;
        this.manager = manager;
    }

    @Override
    public void doFilter(ServletRequest request, ServletResponse response, FilterChain chain)
            throws IOException, ServletException {
        if (assent.findTransaction().filter(AssentTransaction::isJoined).isEmpty()) {
            chain.doFilter(request, response);
            return;
        }
        String method = ((HttpServletRequest) request).getMethod();
        TransactionStatus status =
                manager.getTransaction(new RequestScope(method.equals("GET") || method.equals("HEAD")));
        boolean hasSucceeded = false;
        try {
            chain.doFilter(request, response);
            int answer = ((HttpServletResponse) response).getStatus();
            hasSucceeded = answer < HttpServletResponse.SC_BAD_REQUEST || Gate.isLookup(method, answer);
        } finally {
            // Neither call ends the joined transaction.
            if (hasSucceeded && !status.isRollbackOnly()) {
                manager.commit(status);
            } else {
                manager.rollback(status);
            }
        }
    }
}
