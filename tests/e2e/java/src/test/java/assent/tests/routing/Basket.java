package assent.tests.routing;

import jakarta.persistence.CascadeType;
import jakarta.persistence.Entity;
import jakarta.persistence.GeneratedValue;
import jakarta.persistence.GenerationType;
import jakarta.persistence.Id;
import jakarta.persistence.ManyToOne;
import jakarta.persistence.OneToMany;
import jakarta.persistence.TableGenerator;
import java.util.ArrayList;
import java.util.List;

/** Has the mappings that write at unusual times: ids from the database and from a table, and a cascade. */
@Entity
class Basket {
    @Id @GeneratedValue(strategy = GenerationType.IDENTITY) Integer id;
    @OneToMany(mappedBy = "basket", cascade = CascadeType.ALL) List<Line> lines = new ArrayList<>();

    @Entity(name = "line")
    static class Line {
        @Id
        @GeneratedValue(strategy = GenerationType.TABLE, generator = "ids")
        @TableGenerator(name = "ids", table = "ids", pkColumnName = "name", valueColumnName = "next")
        Integer id;

        @ManyToOne Basket basket;
    }

    void addLine() {
        Line line = new Line();
        line.basket = this;
        lines.add(line);
    }
}
