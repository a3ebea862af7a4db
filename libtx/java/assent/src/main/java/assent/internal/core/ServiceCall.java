package assent.internal.core;

import assent.AssentException;
import assent.AssentException.Code;
import assent.Call;
import assent.internal.backend.HookCall;
import assent.internal.rules.Obstacle;

/** Reports a call's errors to its transaction. */
public final class ServiceCall implements HookCall {
    private final Participants participants;
    private final String service;
    private final HookCall call;
    private volatile boolean hasVote;

    private ServiceCall(Participants participants, String service, HookCall call) {
        this.participants = participants;
        this.service = service;
        this.call = call;
    }

    /** Opens a call. It does not wait for a running operation, so that calls can run at the same time. */
    static Call open(Participants participants, String service) {
        participants.checkOpen();
        participants.gate().checkCall(service, participants.txn().isRetryForbidden());
        participants.noteRemoteWork();
        try {
            HookCall call = participants.txn().call(service);
            participants.gate().noteCall(service);
            return new ServiceCall(participants, service, call);
        } catch (AssentException e) {
            throw participants.gate().reject(e);
        }
    }

    /** Notes that a hook sends the request. A rollback before its response then counts it as failed. */
    public void noteSending() {
        participants.callsInFlight().add(this);
    }

    /** Gives the call up unsent, and returns the error. That forbids the commit, because the call's work is missing. */
    public AssentException refuse(String why) {
        AssentException refusal = participants.gate().reject(Obstacle.refuseSetup(service + ": " + why));
        call.fail(why, false);
        return refusal;
    }

    /** Fails the call before the rollback, so that no retry repeats the work of a service that may not have joined. */
    void abandon() {
        call.fail("the transaction has ended first", true);
        participants.gate().noteSilence(service);
    }

    @Override
    public String context() {
        return call.context();
    }

    @Override
    public void accept(String vote) {
        try {
            call.accept(vote);
            hasVote = true;
        } catch (AssentException e) {
            // Halt the transaction: the service may have committed alone, so no later error may cause a retry.
            if (e.code() == Code.PROTOCOL) {
                participants.gate().halt(e);
            } else if (e.code() == Code.INVALID) {
                // Report the timeout instead, if that has ended the transaction meanwhile.
                participants.checkOpen();
            }
            throw participants.gate().reject(e);
        } finally {
            participants.callsInFlight().remove(this);
        }
    }

    @Override
    public void noteLost(String why) {
        call.noteLost(String.valueOf(why));
        participants.gate().noteLostCall(why);
    }

    @Override
    public void fail(String why, boolean wasSent) {
        call.fail(why, wasSent);
        if (wasSent && !hasVote) {
            participants.gate().noteSilence(service);
        }
        participants.gate().noteFailedCall(service, why, hasVote);
        participants.callsInFlight().remove(this);
    }
}
