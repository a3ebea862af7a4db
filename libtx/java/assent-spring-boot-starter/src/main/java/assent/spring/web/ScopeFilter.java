package assent.spring.web;

import assent.Assent;
import assent.AssentTransaction;
import assent.internal.rules.Gate;
import jakarta.servlet.Filter;
import jakarta.servlet.FilterChain;
import jakarta.servlet.ServletException;
import jakarta.servlet.ServletRequest;
import jakarta.servlet.ServletResponse;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.TransactionStatus;
import org.springframework.transaction.support.DefaultTransactionDefinition;

/**
 * Runs a joined request as if a {@code @Transactional} method had called its handler. Otherwise each transactional
 * method would get an entity manager of its own, and could overwrite what an earlier one has not flushed yet.
 */
final class ScopeFilter implements Filter {
    private static final TransactionDefinition JOINED =
            new DefaultTransactionDefinition(TransactionDefinition.PROPAGATION_MANDATORY);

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
        TransactionStatus status = manager.getTransaction(JOINED);
        boolean hasSucceeded = false;
        try {
            chain.doFilter(request, response);
            int answer = ((HttpServletResponse) response).getStatus();
            hasSucceeded = answer < HttpServletResponse.SC_BAD_REQUEST
                    || Gate.isLookup(((HttpServletRequest) request).getMethod(), answer);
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
