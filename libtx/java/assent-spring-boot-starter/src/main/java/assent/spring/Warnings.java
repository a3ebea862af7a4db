package assent.spring;

import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;

/** Reports what may be a mistake, but also occurs in every transaction of a correct program. */
final class Warnings {
    private static final Log LOG = LogFactory.getLog(AssentTransactionManager.class);

    private final Set<String> logged = ConcurrentHashMap.newKeySet();

    /** Logs each message once. It is kept for good, so it must name only parts of the program, never data. */
    void logOnce(String message) {
        if (logged.add(message)) {
            LOG.warn(message);
        }
    }
}
