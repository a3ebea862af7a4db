package assent.internal.spring;

import org.springframework.transaction.TransactionDefinition;

/**
 * Defines the scope around a whole joined request. The transaction manager tells it from a method's scope by its type.
 *
 * @param isSafe the request's HTTP method promises to change nothing
 */
public record RequestScope(boolean isSafe) implements TransactionDefinition {
    @Override
    public int getPropagationBehavior() {
        return PROPAGATION_MANDATORY;
    }
}
