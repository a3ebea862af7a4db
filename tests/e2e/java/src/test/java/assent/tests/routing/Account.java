package assent.tests.routing;

import jakarta.persistence.Entity;
import jakarta.persistence.Id;
import jakarta.persistence.PreUpdate;
import jakarta.persistence.Table;
import jakarta.persistence.Transient;

@Entity
@Table(name = "accounts")
class Account {
    @Id int id;
    long balance;
    @Transient Runnable atFlush = () -> {};

    Account() {}

    Account(int id) {
        this.id = id;
    }

    @PreUpdate
    void callBack() {
        atFlush.run();
    }
}
