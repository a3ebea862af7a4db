package assent.tests.orm;

import jakarta.persistence.CascadeType;
import jakarta.persistence.ElementCollection;
import jakarta.persistence.Embeddable;
import jakarta.persistence.Entity;
import jakarta.persistence.GeneratedValue;
import jakarta.persistence.Id;
import jakarta.persistence.OneToMany;
import jakarta.persistence.OrderColumn;
import java.math.BigDecimal;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Date;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;

/** Has values and collections that a program can change in place. */
@Entity
class Parcel {
    @Id long id = 1;
    long weight;
    BigDecimal price = BigDecimal.ONE;
    byte[] code = {1};
    Date sent = new Date(0);
    Instant seen = Instant.EPOCH;
    Place target = new Place();
    @ElementCollection Set<String> marks = new HashSet<>(Set.of("a"));
    @ElementCollection List<Place> stops = new ArrayList<>(List.of(new Place()));
    @ElementCollection @OrderColumn List<String> steps = new ArrayList<>(List.of("a", "b"));
    @ElementCollection Map<String, String> labels = new HashMap<>(Map.of("a", "b"));
    @OneToMany(cascade = CascadeType.ALL) List<Piece> pieces = new ArrayList<>(List.of(new Piece()));

    @Embeddable
    static class Place {
        String town = "Bern";
    }

    @Entity(name = "Piece")
    static class Piece {
        @Id @GeneratedValue Long id;
    }
}
