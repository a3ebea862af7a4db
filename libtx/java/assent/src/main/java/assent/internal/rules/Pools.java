package assent.internal.rules;

import assent.AssentException;
import assent.AssentException.Code;
import assent.internal.backend.Blame;
import java.util.ArrayList;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;

/**
 * Finds transactions that hold all connections of some pools, and wait for another one of these pools. Nothing else
 * would end their wait before a timeout. Clients may share a pool, so they share this state too.
 */
public final class Pools {
    // It also is the lock for all members and claims. A pool without holders has no entry.
    private static final Map<Object, List<Member>> HOLDERS = new IdentityHashMap<>();

    private Pools() {}

    /** A transaction. It waits for one pool at a time. */
    public static final class Member {
        private Claim wanted;
        private int held;

        /**
         * Notes a request for a connection, before it is made. Throws if this wait would complete a cycle. It never
         * ends an older wait.
         *
         * @param limit the most connections that the pool opens, or 0 if that is unknown
         */
        public Claim request(String resource, Object pool, int limit) {
            synchronized (HOLDERS) {
                wanted = new Claim(this, resource, pool, limit);
                List<Member> stuck = held == 0 ? List.of() : findStuck(this);
                if (!stuck.isEmpty()) {
                    AssentException deadlock = explain(resource, stuck);
                    wanted = null;
                    throw deadlock;
                }
                return wanted;
            }
        }
    }

    /** A connection, from its request until its return. */
    public static final class Claim {
        private final Member member;
        private final String resource;
        private final Object pool;
        private final int limit;
        private boolean isHeld;

        private Claim(Member member, String resource, Object pool, int limit) {
            this.member = member;
            this.resource = resource;
            this.pool = pool;
            this.limit = limit;
        }

        /** Returns the limit from the request. */
        public int limit() {
            return limit;
        }

        /** Notes the pool's answer. */
        public void stopWaiting(boolean hasConnection) {
            synchronized (HOLDERS) {
                member.wanted = null;
                isHeld = hasConnection;
                if (isHeld) {
                    member.held++;
                    HOLDERS.computeIfAbsent(pool, key -> new ArrayList<>()).add(member);
                }
            }
        }

        /** Notes the connection's return. Call it beforehand, so that a free connection never counts as held. */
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
