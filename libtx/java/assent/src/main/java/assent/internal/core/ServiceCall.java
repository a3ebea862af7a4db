package assent.internal.core;

import assent.AssentException;
import assent.AssentException.Code;
import assent.Call;

/** Reports a call's errors to its transaction. */
final class ServiceCall implements Call {
    private final Participants participants;
    private final Call call;

    private ServiceCall(Participants participants, Call call) {
        this.participants = participants;
        this.call = call;
    }

    /** Does not wait for an operation, so that calls can run at the same time. */
    static Call open(Participants participants, String service) {
        participants.checkOpen();
        participants.noteRemoteWork();
        try {
            Call call = participants.txn().call(service);
            participants.gate().noteCall(service);
            return new ServiceCall(participants, call);
        } catch (AssentException e) {
            throw participants.gate().reject(e);
        }
    }

    @Override
    public String context() {
        return call.context();
    }

    @Override
    public void accept(String vote) {
        try {
            call.accept(vote);
        } catch (AssentException e) {
            if (e.code() == Code.PROTOCOL) { // The service may have committed alone, so no error may cause a retry.
                participants.gate().halt(e);
            } else if (e.code() == Code.INVALID) { // The timeout may have ended the transaction meanwhile.
                participants.checkOpen();
            }
            throw participants.gate().reject(e);
        } finally {
            if (participants.txn().isRetryForbidden()) {
                participants.gate().noteLastingWork();
            }
        }
    }

    @Override
    public void noteLost(String why) {
        call.noteLost(String.valueOf(why));
        participants.gate().noteLostCall(why);
    }
}
