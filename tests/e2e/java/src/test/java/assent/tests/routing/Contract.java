package assent.tests.routing;

import jakarta.persistence.Entity;
import jakarta.persistence.Id;
import jakarta.persistence.Version;
import org.hibernate.envers.Audited;

/** Has the mappings that write after the last flush: audit rows and a version. */
@Entity
@Audited
class Contract {
    @Id int id;
    @Version int version;
    int price;
}
