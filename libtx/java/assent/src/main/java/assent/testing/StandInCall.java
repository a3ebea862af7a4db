package assent.testing;

import assent.AssentException;
import assent.AssentException.Code;
import assent.internal.backend.Blame;
import assent.internal.backend.Errors;
import assent.internal.backend.HookCall;
import assent.internal.backend.JoinFailure;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;

/** A call between two testing clients. A yes vote leaves the service's open branches here, for the caller to end. */
final class StandInCall implements HookCall {
    private static final String PREFIX = "testing-call-";
    private static final String LATE_VOTE = PREFIX + "over"; // No open call can get it.
    private static final Map<String, StandInCall> OPEN = new ConcurrentHashMap<>(); // by context

    /** Of several calls that forbid a commit, the first in this order explains it. */
    enum State {
        VOTELESS,
        REFUSED,
        FAILED,
        LOST,
        WAITING,
        ACCEPTED
    }

    private final String context = PREFIX + UUID.randomUUID();
    private final String transactionId;
    private final StandInBackend caller;
    private final String service;
    private final Map<String, AssentException> refusals = new HashMap<>(); // by vote
    private boolean isJoined;
    private boolean hasVote;
    private boolean isUnproven; // The request is lost, and the service was not known to join.
    private boolean hasLastingWork;
    private boolean hasWritten;
    private Branches branches; // after a yes vote
    private State state = State.WAITING;
    private AssentException failure;

    private StandInCall(String transactionId, StandInBackend caller, String service) {
        this.transactionId = transactionId;
        this.caller = caller;
        this.service = service;
        this.failure = Errors.of(Code.ROLLED_BACK, "the call to " + service + " has no accepted vote; wait for the "
                + "response, and accept its vote before the commit");
    }

    // The caller

    static StandInCall open(String transactionId, StandInBackend caller, String service) {
        StandInCall call = new StandInCall(transactionId, caller, service);
        OPEN.put(call.context, call);
        return call;
    }

    @Override
    public String context() {
        return context;
    }

    @Override
    public synchronized void accept(String vote) {
        if (!isOpen()) {
            throw explainClosed();
        }
        boolean isYes = branches != null && yesVote().equals(vote);
        if (state == State.WAITING || state == State.LOST) {
            takeFirstVote(isYes, refusals.get(vote));
        } else if (state == State.ACCEPTED && !isYes) {
            fail(State.REFUSED, Code.REFUSED, "the call already has another vote; open a call for each request",
                    Blame.NONE);
        }
        if (state != State.ACCEPTED) {
            throw failure;
        }
    }

    private void takeFirstVote(boolean isYes, AssentException refusal) {
        hasVote = isYes || refusal != null;
        caller.noteAnswer(service, hasVote);
        if (isYes) {
            state = State.ACCEPTED;
        } else if (refusal == null) {
            fail(State.VOTELESS, Code.PROTOCOL, "its response has no vote for this call, so it may have worked outside "
                    + "of the transaction; let the service join with a TestingAssent in this JVM", Blame.NONE);
        } else {
            fail(refusal.code() == Code.PROTOCOL ? State.VOTELESS : State.REFUSED, refusal.code(),
                    refusal.getMessage(), Blame.of(refusal));
        }
    }

    @Override
    public synchronized void noteLost(String why) {
        if (isOpen() && state == State.WAITING) {
            fail(State.LOST, Code.ROLLED_BACK, "no vote has arrived: " + why, new Blame("", "", 0, true));
        }
    }

    @Override
    public synchronized void fail(String why, boolean wasSent) {
        if (isOpen() && state.compareTo(State.FAILED) > 0) {
            isUnproven = wasSent && !caller.isVoter(service);
            fail(State.FAILED, Code.ROLLED_BACK, (hasVote ? "its response broke off: " : "no vote has arrived: ") + why,
                    new Blame("", "", 0, true));
        }
    }

    private void fail(State next, Code code, String reason, Blame blame) {
        state = next;
        failure = new AssentException(code, "service " + service + ": " + reason, blame, "", null);
    }

    /** Refuses further joins and votes. Returns the service's branches if it has voted yes, accepted or not. */
    synchronized Optional<Branches> close() {
        OPEN.remove(context);
        return Optional.ofNullable(branches);
    }

    synchronized State state() {
        return state;
    }

    /** Throws unless the call permits the commit. */
    synchronized void checkAccepted() {
        if (state != State.ACCEPTED) {
            throw failure;
        }
    }

    static AssentException explainClosed() {
        return Errors.of(Code.INVALID, "the transaction is not open; make each call after its begin, and wait for the "
                + "response before the commit or rollback");
    }

    // The service

    static StandInCall join(String context, Set<String> callers) {
        StandInCall call = OPEN.get(context);
        if (call == null) {
            throw new JoinFailure(context.startsWith(PREFIX)
                    ? refuseForNow("the request is late: its transaction is over, or runs in another JVM")
                    : Errors.of(Code.PROTOCOL, "the text is no context of a TestingAssent; give the caller one too, "
                            + "and pass the value of " + CONTEXT_HEADER + " unchanged"), LATE_VOTE);
        }
        call.admit(callers);
        return call;
    }

    private synchronized void admit(Set<String> callers) {
        Optional<String> callerName = caller.keyName();
        AssentException error;
        if (!callers.isEmpty() && !callerName.map(callers::contains).orElse(true)) {
            error = Errors.of(Code.DENIED, "client \"" + callerName.get() + "\" may not call this service; "
                    + "add it to the service's callers");
        } else if (isJoined) {
            error = refuseForNow("the request is a duplicate: its context has been used already. "
                    + "Each request needs a call of its own");
        } else {
            isJoined = true;
            return;
        }
        throw new JoinFailure(error, voteNo(Code.ROLLED_BACK, error));
    }

    synchronized void forbidRetry() {
        hasLastingWork = true;
    }

    synchronized boolean forbidsRetry() {
        return hasVote ? hasLastingWork : isUnproven && !isJoined;
    }

    synchronized boolean hasWritten() {
        return hasWritten;
    }

    String transactionId() {
        return transactionId;
    }

    /** Takes over the branches and returns the vote, unless it throws. */
    synchronized String voteYes(Branches voted, boolean writes) {
        if (!isOpen()) {
            throw Errors.of(Code.ROLLED_BACK, "the caller's transaction is over");
        }
        branches = voted;
        hasWritten = writes;
        return yesVote();
    }

    /** Returns a vote that makes {@link #accept} throw this code. */
    synchronized String voteNo(Code code, AssentException reason) {
        String vote = context + "/no/" + refusals.size();
        refusals.put(vote, new AssentException(code, reason.getMessage(), Blame.of(reason), "", null));
        return vote;
    }

    private String yesVote() {
        return context + "/yes";
    }

    private boolean isOpen() {
        return OPEN.containsKey(context);
    }

    private static AssentException refuseForNow(String reason) {
        return new AssentException(Code.REFUSED, reason, new Blame("", "", 0, true), "", null);
    }
}
