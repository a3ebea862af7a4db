package assent.tests.rules;

import static java.nio.charset.StandardCharsets.US_ASCII;
import static org.assertj.core.api.Assertions.assertThat;

import assent.internal.xa.BranchId;
import javax.transaction.xa.Xid;
import org.junit.jupiter.api.Test;

/** Brokers store the Xids of prepared branches, so each release must make and recognize the same ones. */
class BranchIdTest {
    private static final String GID = "assent-686ace5de678c34d-6-1-378d730ecd9d19fa-3";

    private record StoredXid(int getFormatId, byte[] getGlobalTransactionId, byte[] getBranchQualifier) implements Xid {
    }

    /** The Xid that release 0.11.0 makes of the gid. */
    private static final Xid STORED = new StoredXid(0x41534e54, "686ace5de678c34d-6-1".getBytes(US_ASCII),
            "378d730ecd9d19fa-3".getBytes(US_ASCII));

    @Test
    void recognizesAStoredXid() {
        assertThat(BranchId.findGid(STORED)).contains(GID);
    }

    @Test
    void makesTheSameXid() {
        Xid xid = BranchId.of(GID);
        assertThat(xid.getFormatId()).isEqualTo(STORED.getFormatId());
        assertThat(xid.getGlobalTransactionId()).isEqualTo(STORED.getGlobalTransactionId());
        assertThat(xid.getBranchQualifier()).isEqualTo(STORED.getBranchQualifier());
    }
}
