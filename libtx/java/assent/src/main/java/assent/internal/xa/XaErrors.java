package assent.internal.xa;

import assent.internal.rules.Causes;
import java.util.List;
import java.util.Objects;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;

/** Turns the exceptions of a broker's client into codes and texts for libtx. */
public final class XaErrors {
    private static final String DUPLICATE = "org.apache.activemq.artemis.api.core.ActiveMQDuplicateIdException";

    private XaErrors() {}

    /** Returns XA's code. A client may leave it at 0, which would mean success. */
    public static int codeOf(Throwable e) {
        return e instanceof XAException xa && xa.errorCode != XAResource.XA_OK ? xa.errorCode : XAException.XAER_RMFAIL;
    }

    /** Returns whether Artemis has rolled a branch back for a duplicate _AMQ_DUPL_ID. Its code says XAER_RMFAIL. */
    static boolean isDuplicate(Throwable e) {
        return Causes.of(e).stream().anyMatch(cause -> cause.getClass().getName().equals(DUPLICATE));
    }

    /** Includes the root cause, because the outer exception often has no text. */
    public static String explain(Throwable e) {
        List<Throwable> causes = Causes.of(e);
        String kind = e instanceof XAException ? nameOf(codeOf(e)) : e.getClass().getSimpleName();
        return Stream.of(isDuplicate(e) ? null : kind, e.getMessage(), causes.get(causes.size() - 1).getMessage())
                .filter(Objects::nonNull)
                .distinct()
                .collect(Collectors.joining(": "));
    }

    private static String nameOf(int code) {
        return switch (code) {
            case XAException.XA_HEURCOM -> "the broker has committed the branch by itself (XA_HEURCOM)";
            case XAException.XA_HEURRB -> "the broker has rolled back the branch by itself (XA_HEURRB)";
            case XAException.XA_RETRY -> "the broker cannot do that now (XA_RETRY)";
            case XAException.XAER_NOTA -> "the broker does not know the branch (XAER_NOTA)";
            // Name no outage, because Artemis also uses this code for refusals.
            case XAException.XAER_RMFAIL -> "the call has failed (XAER_RMFAIL)";
            default -> "XA error " + code;
        };
    }
}
