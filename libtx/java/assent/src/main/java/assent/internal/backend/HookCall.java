package assent.internal.backend;

import assent.Call;

/** A call as a hook sees it, which cannot be sure that the service joins. */
public interface HookCall extends Call {
    /** See {@code tx_call_fail()}. It does nothing after the transaction's end. */
    void fail(String why, boolean wasSent);
}
