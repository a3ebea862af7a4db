package assent.internal.xa;

import java.util.Objects;
import javax.transaction.xa.XAResource;

/** Finds a name for a broker's store that survives its restarts and failovers. Only Artemis shows one. */
public final class Identity {
    private Identity() {}

    /** Returns "" if it is unknown. Sends no request. */
    public static String of(XAResource xa) {
        if (!xa.getClass().getName().startsWith("org.apache.activemq.artemis.")) {
            return "";
        }
        try {
            Object factory = xa.getClass().getMethod("getSessionFactory").invoke(xa);
            return Objects.toString(factory.getClass().getMethod("getPrimaryNodeId").invoke(factory), "");
        } catch (ReflectiveOperationException e) {
            return "";
        }
    }
}
