package assent.tests.orm;

import assent.tests.Bank;
import jakarta.persistence.Cacheable;
import jakarta.persistence.CollectionTable;
import jakarta.persistence.ConstraintMode;
import jakarta.persistence.ElementCollection;
import jakarta.persistence.Entity;
import jakarta.persistence.ForeignKey;
import jakarta.persistence.Id;
import jakarta.persistence.PostUpdate;
import jakarta.persistence.Table;
import jakarta.persistence.Transient;
import java.util.ArrayList;
import java.util.List;
import org.hibernate.annotations.Cache;
import org.hibernate.annotations.CacheConcurrencyStrategy;

/** Has a callback and a lazy collection, and may be cached. */
@Entity
@Table(name = "orm_notes")
@Cacheable
@Cache(usage = CacheConcurrencyStrategy.READ_WRITE)
class Note {
    @Id long id;
    long amount;
    @ElementCollection
    @Cache(usage = CacheConcurrencyStrategy.READ_WRITE)
    @CollectionTable(name = "orm_tags", foreignKey = @ForeignKey(ConstraintMode.NO_CONSTRAINT))
    List<String> tags = new ArrayList<>();
    @Transient Runnable afterUpdate = () -> {};

    /** Leaves only note 1, with the amount 0. */
    static void reset(Bank bank) {
        bank.execute("DELETE FROM orm_tags", "DELETE FROM orm_notes",
                "INSERT INTO orm_notes (id, amount) VALUES (1, 0)");
    }

    @PostUpdate
    void callBack() {
        afterUpdate.run();
    }
}
