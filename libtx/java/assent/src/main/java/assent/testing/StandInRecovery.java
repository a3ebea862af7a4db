package assent.testing;

import assent.AssentException;
import assent.internal.backend.Recovery;
import java.util.Map;
import java.util.Optional;

/** Only holds a broker's name, because the testing client prepares nothing. */
final class StandInRecovery implements Recovery {
    private final Map<String, Recovery> brokers;

    StandInRecovery(Map<String, Recovery> brokers) {
        this.brokers = brokers;
    }

    @Override
    public Optional<AssentException> findRefusal() {
        return Optional.empty();
    }

    @Override
    public boolean awaitAdmission() {
        return false;
    }

    @Override
    public void close() {
        brokers.values().remove(this);
    }
}
