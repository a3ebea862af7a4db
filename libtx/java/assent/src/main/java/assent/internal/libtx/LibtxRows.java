package assent.internal.libtx;

import assent.Rows;
import assent.internal.backend.Executed;
import java.util.Arrays;
import java.util.List;
import java.util.Objects;
import java.util.Optional;

/** A copy of a {@code txn_rows}. */
final class LibtxRows implements Rows {
    // enum txn_wrote
    private static final int WROTE_UNKNOWN = 0;
    private static final int WROTE_NOTHING = 1;

    private final byte[][] cells; // The first row has the names of the columns.
    private final List<String> columns;
    private final int size;
    private final long affected;

    private LibtxRows(byte[][] cells, int width, int size, long affected) {
        this.cells = cells;
        this.columns = Arrays.stream(cells, 0, width).map(Utf8::decode).toList();
        this.size = size;
        this.affected = affected;
    }

    /** Takes the result of the transaction's latest statement. */
    static Executed take(long txn) {
        long[] counts = new long[4];
        byte[][] cells = Libtx.takeRows(txn, counts);
        return new Executed(new LibtxRows(cells, (int) counts[0], (int) counts[1], counts[2]),
                counts[3] == WROTE_UNKNOWN ? Optional.empty() : Optional.of(counts[3] != WROTE_NOTHING));
    }

    @Override
    public List<String> columns() {
        return columns;
    }

    @Override
    public int size() {
        return size;
    }

    @Override
    public long affected() {
        return affected;
    }

    @Override
    public byte[] getBytes(int row, int column) {
        int width = columns.size();
        byte[] value = cells[(Objects.checkIndex(row, size) + 1) * width + Objects.checkIndex(column, width)];
        return value == null ? null : value.clone();
    }
}
