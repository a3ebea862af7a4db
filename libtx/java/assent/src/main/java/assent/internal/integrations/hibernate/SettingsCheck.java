package assent.internal.integrations.hibernate;

import assent.internal.core.Manager;
import assent.internal.drivers.EnlistingDataSource;
import assent.internal.patches.Patches;
import java.sql.SQLException;
import java.util.Optional;
import javax.sql.DataSource;
import org.hibernate.ConnectionReleaseMode;
import org.hibernate.HibernateException;
import org.hibernate.Version;
import org.hibernate.boot.Metadata;
import org.hibernate.boot.spi.BootstrapContext;
import org.hibernate.engine.config.spi.ConfigurationService;
import org.hibernate.engine.config.spi.StandardConverters;
import org.hibernate.engine.spi.SessionFactoryImplementor;
import org.hibernate.engine.transaction.jta.platform.spi.JtaPlatform;
import org.hibernate.integrator.spi.Integrator;
import org.hibernate.resource.transaction.spi.TransactionCoordinatorBuilder;
import org.hibernate.service.ServiceRegistry;
import org.hibernate.service.spi.SessionFactoryServiceRegistry;

/**
 * Refuses a session factory that is only partly set up for Assent. Without any error, its sessions would never be
 * flushed, or would write outside of the transaction. Hibernate finds this class as a service.
 */
public final class SettingsCheck implements Integrator {
    private static final String DISCARD = "hibernate.discard_pc_on_close";
    private static final Patches PATCHES = new Patches("hibernate-core", SettingsCheck::tryVersion);

    private static volatile boolean hasRun;

    /** Marks the platform that Assent provides. */
    public interface OwnPlatform {}

    /** Throws if Hibernate has not called this class. Call it before a session's work. */
    public static void verifyVersion() {
        if (!PATCHES.isVerified()) {
            PATCHES.verify(Version.getVersionString());
        }
    }

    private static void tryVersion() {
        Patches.require(hasRun, "it has not called Assent's Integrator, which META-INF/services in Assent's jar names");
    }

    /** Returns whether this is a data source of Assent, or wraps one. */
    public static boolean enlists(DataSource source) {
        return findOut(source).orElse(false);
    }

    /** Returns whether it cannot answer {@link #enlists}, as a router that has no target at the moment. */
    public static boolean isUndecided(DataSource source) {
        return findOut(source).isEmpty();
    }

    private static Optional<Boolean> findOut(DataSource source) {
        try {
            return Optional.of(source.isWrapperFor(EnlistingDataSource.class));
        } catch (SQLException | RuntimeException e) {
            return Optional.empty();
        }
    }

    /** Returns whether the factory's sessions join Assent's transactions. */
    public static boolean takesPart(SessionFactoryImplementor factory) {
        ServiceRegistry services = factory.getServiceRegistry();
        return isJta(services) && hasManager(services.getService(JtaPlatform.class));
    }

    @Override
    public void integrate(Metadata metadata, BootstrapContext context, SessionFactoryImplementor factory) {
        hasRun = true;
        ServiceRegistry services = factory.getServiceRegistry();
        Optional<DataSource> source = Sourcing.findDataSource(services);
        boolean enlists = source.filter(SettingsCheck::enlists).isPresent();
        if (!enlists && !takesPart(factory) && !(services.getService(JtaPlatform.class) instanceof OwnPlatform)) {
            return;
        }
        if (!isJta(services)) {
            throw refuse("its transaction type is RESOURCE_LOCAL, so its changes would never be flushed. Set "
                    + "jakarta.persistence.transactionType to JTA, or hibernate.transaction.coordinator_class to jta");
        }
        if (!takesPart(factory)) {
            throw refuse("it does not know Assent's transaction manager, so its changes would never be flushed. Set "
                    + "hibernate.transaction.jta.platform to new AssentJtaPlatform(assent)");
        }
        // Leave tenants and routers to the sessions, which check each connection, because their pools are hidden here.
        if (!enlists && !factory.getSessionFactoryOptions().isMultiTenancyEnabled()
                && source.filter(SettingsCheck::isUndecided).isEmpty()) {
            throw refuse("its connections do not come from Assent, so each statement would commit by itself. Give it "
                    + "assent.dataSource(resource, pool)");
        }
        if (factory.getSessionFactoryOptions().getPhysicalConnectionHandlingMode().getReleaseMode()
                == ConnectionReleaseMode.ON_CLOSE) {
            throw refuse("its sessions hold their connections, and would use one from outside of the transaction. Set "
                    + "hibernate.connection.handling_mode to DELAYED_ACQUISITION_AND_RELEASE_AFTER_STATEMENT");
        }
        ConfigurationService settings = services.requireService(ConfigurationService.class);
        if (settings.getSetting(DISCARD, StandardConverters.BOOLEAN, false)) {
            throw refuse("a session that is closed before the commit, as Spring's are, would drop its changes. Remove "
                    + DISCARD);
        }
        if (!ServiceCaches.isInstalled(services)) {
            throw refuse("Assent cannot watch its second-level cache. Keep META-INF/services of Assent's jar");
        }
        SessionHook.install(factory);
        Manager manager = (Manager) services.requireService(JtaPlatform.class).retrieveTransactionManager();
        FlushAtClose.install(services, manager, factory.getSessionFactoryOptions().isJpaBootstrap());
        LastBatch.install(factory.getServiceRegistry(), manager);
        PostCommitCheck.install(services, manager);
    }

    @Override
    public void disintegrate(SessionFactoryImplementor factory, SessionFactoryServiceRegistry services) {
        // Hibernate 6 has no default for this method.
    }

    private static boolean isJta(ServiceRegistry services) {
        return services.requireService(TransactionCoordinatorBuilder.class).isJta();
    }

    private static boolean hasManager(JtaPlatform platform) {
        // Catch the exception of other platforms, which search JNDI or load classes, and throw if they find nothing.
        try {
            return platform != null && platform.retrieveTransactionManager() instanceof Manager;
        } catch (HibernateException e) {
            return false;
        }
    }

    static HibernateException refuse(String reason) {
        return new HibernateException("this persistence unit cannot take part in Assent's transactions: " + reason);
    }
}
