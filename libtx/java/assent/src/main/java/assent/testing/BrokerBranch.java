package assent.testing;

import assent.AssentException.Code;
import assent.internal.backend.Link;
import java.util.Optional;
import java.util.concurrent.ThreadLocalRandom;

/** A broker's session. It commits in one phase, so no recovery ever sees it. */
final class BrokerBranch extends LocalBranch {
    private final String gid = String.format("assent-%016x-0-0-%016x-0", 0, ThreadLocalRandom.current().nextLong());

    BrokerBranch(String resource, Link link) {
        super(resource, link);
    }

    @Override
    void begin() {
        run("start " + gid);
    }

    @Override
    Rank endWork() {
        if (link.isAborted()) {
            throw blame(Code.IO, "the connection is lost");
        }
        return Rank.BROKER;
    }

    @Override
    void sendCommit() {
        run("onephase " + gid);
    }

    @Override
    Optional<Code> sendRollback() {
        run("abort " + gid);
        return Optional.empty();
    }
}
