package assent.internal.integrations.hibernate;

import java.util.function.Supplier;
import org.hibernate.context.spi.CurrentTenantIdentifierResolver;

/** Finds out which tenant the program has chosen. */
public final class Tenants {
    private final Supplier<CurrentTenantIdentifierResolver<Object>> resolver;
    private volatile Object idle; // the answer at the start, unless the resolver is known to use null for no choice

    Tenants(Supplier<CurrentTenantIdentifierResolver<Object>> resolver) {
        this.resolver = resolver;
        this.idle = ask();
    }

    /** Returns whether the unit has a resolver. */
    public boolean exist() {
        return resolver.get() != null;
    }

    /** Returns this thread's tenant, or null. */
    public Object ask() {
        Object tenant;
        try {
            tenant = exist() ? resolver.get().resolveCurrentTenantIdentifier() : null;
        } catch (RuntimeException e) {
            tenant = null; // Many resolvers throw if nothing is chosen.
        }
        if (tenant == null && idle != null) {
            idle = null;
        }
        return tenant;
    }

    /** Returns false for an answer that the resolver also gives when nothing is chosen. */
    public boolean isExplicit(Object tenant) {
        return tenant != null && !tenant.equals(idle);
    }
}
