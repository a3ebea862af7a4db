package assent.internal.rules;

import assent.AssentException;
import assent.AssentException.Code;
import assent.internal.backend.Blame;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicLong;
import java.util.stream.Collectors;

/**
 * Finds transactions that hold all connections of some pools, and wait for another one of these pools. Nothing else
 * would end their wait before a timeout. Clients may share a pool, so they share this state too.
 */
public final class Pools {
    private static final AtomicLong AGES = new AtomicLong();

    // It also is the lock for all members and claims. A pool without holders has no entry.
    private static final Map<Object, List<Member>> HOLDERS = new IdentityHashMap<>();

    private Pools() {}

    /** A transaction. It waits for one pool at a time. */
    public static final class Member {
        private final long number = AGES.incrementAndGet();
        private Claim wanted;
        private int held;

        /**
         * Precedes the request for a connection.
         *
         * @param limit the most connections that the pool opens, or 0 if that is unknown
         * @param endWait must not block. Any thread may call it, until {@link Claim#stopWaiting} returns
         */
        public Claim request(String resource, Object pool, int limit, Runnable endWait) {
            Claim claim = new Claim(this, resource, pool, limit, endWait);
            synchronized (HOLDERS) {
                wanted = claim;
                // Only a new wait can complete a cycle, and only that of a holder.
                List<Member> stuck = held == 0 ? List.of() : findStuck(this);
                stuck.stream().max(Comparator.comparingLong(member -> member.number))
                        .ifPresent(youngest -> youngest.wanted.fail(explain(youngest.wanted.resource, stuck)));
            }
            return claim;
        }
    }

    /** A connection, from its request until its return. */
    public static final class Claim {
        private final Member member;
        private final String resource;
        private final Object pool;
        private final int limit;
        private final Runnable endWait;
        private AssentException failure;
        private boolean isHeld;

        private Claim(Member member, String resource, Object pool, int limit, Runnable endWait) {
            this.member = member;
            this.resource = resource;
            this.pool = pool;
            this.limit = limit;
            this.endWait = endWait;
        }

        /** Notes the pool's answer. Returns the error for the program if {@code endWait} was called. */
        public Optional<AssentException> stopWaiting(boolean hasConnection) {
            synchronized (HOLDERS) {
                member.wanted = null;
                isHeld = hasConnection;
                if (isHeld) {
                    member.held++;
                    HOLDERS.computeIfAbsent(pool, key -> new ArrayList<>()).add(member);
                }
                return Optional.ofNullable(failure);
            }
        }

        /** Precedes the connection's return, so that a free connection never counts as held. */
        public void release() {
            synchronized (HOLDERS) {
                if (isHeld) {
                    isHeld = false;
                    member.held--;
                    List<Member> holders = HOLDERS.get(pool);
                    holders.remove(member);
                    if (holders.isEmpty()) {
                        HOLDERS.remove(pool);
                    }
                }
            }
        }

        private void fail(AssentException error) {
            failure = error;
            member.wanted = null;
            endWait.run();
        }
    }

    /**
     * Returns this member and all that it waits for, or nothing if one of them can go on. No set was stuck before its
     * wait, so they all wait for it in turn, and the end of any one frees the others.
     */
    private static List<Member> findStuck(Member first) {
        List<Member> members = new ArrayList<>(List.of(first));
        List<Object> pools = new ArrayList<>();
        for (int i = 0; i < members.size(); i++) {
            Claim wanted = members.get(i).wanted;
            List<Member> holders = wanted == null ? null : HOLDERS.get(wanted.pool);
            if (holders == null || wanted.limit <= 0 || holders.size() < wanted.limit) {
                return List.of();
            }
            if (pools.stream().noneMatch(pool -> pool == wanted.pool)) {
                pools.add(wanted.pool);
                holders.stream().filter(holder -> holder != first).forEach(members::add);
            }
        }
        return members;
    }

    private static AssentException explain(String resource, List<Member> stuck) {
        String names = stuck.stream().map(member -> member.wanted.resource).distinct().sorted()
                .collect(Collectors.joining(" and "));
        return new AssentException(Code.DEADLOCK, resource + ": deadlock between the pools of " + names
                + ": transactions hold all their connections, and each waits for a further one. Use the pools in the "
                + "same order in every transaction, or enlarge them", new Blame(resource, "", 0, true), "", null);
    }
}
