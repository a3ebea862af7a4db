package assent.tests.services;

import jakarta.persistence.AttributeConverter;
import jakarta.persistence.CascadeType;
import jakarta.persistence.Convert;
import jakarta.persistence.Entity;
import jakarta.persistence.Id;
import jakarta.persistence.ManyToOne;
import jakarta.persistence.OneToMany;
import java.util.List;

/** Has a converted property whose class lacks equals(), and a collection whose elements own the association. */
@Entity
class Shelf {
    @Id int id;
    @Convert(converter = Labels.class) StringBuilder label;
    @OneToMany(mappedBy = "shelf", cascade = CascadeType.PERSIST) List<Box> boxes;

    @Entity(name = "Box")
    static class Box {
        @Id int id;
        @ManyToOne Shelf shelf;
    }

    static class Labels implements AttributeConverter<StringBuilder, String> {
        @Override
        public String convertToDatabaseColumn(StringBuilder label) {
            return label.toString();
        }

        @Override
        public StringBuilder convertToEntityAttribute(String text) {
            return new StringBuilder(text);
        }
    }
}
