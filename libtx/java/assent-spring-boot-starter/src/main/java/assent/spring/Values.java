package assent.spring;

import java.lang.reflect.Array;
import java.math.BigDecimal;
import java.math.RoundingMode;
import java.time.Duration;
import java.time.temporal.ChronoUnit;
import java.time.temporal.Temporal;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Date;
import java.util.Iterator;
import java.util.LinkedList;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.function.Predicate;
import java.util.stream.IntStream;
import org.hibernate.HibernateException;
import org.hibernate.event.spi.EventSource;
import org.hibernate.persister.collection.CollectionPersister;
import org.hibernate.type.CollectionType;
import org.hibernate.type.ComponentType;
import org.hibernate.type.Type;

/**
 * Compares the values of a property as the database sees them. Hibernate compares collections by identity, and finds a
 * converted class without equals() always dirty.
 *
 * @param isLenient also accepts what a save does to a value: a column rounds it, and a new entity gets an id
 */
record Values(EventSource session, boolean isLenient) {
    /** The index is a list's position or a map's key, or else null. */
    private record Element(Object index, Object value) {}

    /** Returns false if the values cannot be compared. A collection may also be given as Hibernate's snapshot of it. */
    boolean areAlike(Type type, Object value, Object stored) {
        try {
            return value == stored || switch (type) {
                case CollectionType collection -> haveSameElements(
                        session.getFactory().getMappingMetamodel().getCollectionDescriptor(collection.getRole()),
                        value, stored);
                case ComponentType embeddable -> haveSameParts(embeddable, value, stored);
                default -> haveSameColumn(type, value, stored);
            };
        } catch (HibernateException | UnsupportedOperationException e) {
            return isLenient && type.isEntityType() && stored != null; // The entity is new, or it is a large object.
        }
    }

    private boolean haveSameParts(ComponentType type, Object value, Object stored) {
        Object[] parts = type.getPropertyValues(value, session);
        Object[] storedParts = type.getPropertyValues(stored, session);
        Type[] types = type.getSubtypes();
        return (value == null || stored == null || value.getClass() == stored.getClass())
                && IntStream.range(0, types.length).allMatch(i -> areAlike(types[i], parts[i], storedParts[i]));
    }

    @SuppressWarnings({"deprecation", "removal"}) // getElementType() and getIndexType()
    private boolean haveSameElements(CollectionPersister persister, Object value, Object stored) {
        List<Element> elements = listElements(persister, value);
        List<Element> storedElements = listElements(persister, stored);
        if (elements.size() != storedElements.size()) {
            return false;
        }
        // Pair the equal elements first, because a new entity would match any stored one.
        for (Values rule : List.of(new Values(session, false), this)) {
            elements.removeIf(element -> removeFirst(storedElements,
                    other -> rule.areAlike(persister.getIndexType(), element.index(), other.index())
                            && rule.areAlike(persister.getElementType(), element.value(), other.value())));
        }
        return elements.isEmpty();
    }

    private static boolean removeFirst(List<Element> elements, Predicate<Element> filter) {
        for (Iterator<Element> all = elements.iterator(); all.hasNext();) {
            if (filter.test(all.next())) {
                all.remove();
                return true;
            }
        }
        return false;
    }

    private static List<Element> listElements(CollectionPersister persister, Object collection) {
        List<Element> elements = new LinkedList<>();
        if (collection instanceof Map<?, ?> map) {
            map.forEach((key, value) -> elements.add(new Element(persister.hasIndex() ? key : null, value)));
            return elements;
        }
        List<?> values = switch (collection) {
            case null -> List.of();
            case Collection<?> all -> new ArrayList<>(all);
            default -> IntStream.range(0, Array.getLength(collection)).mapToObj(i -> Array.get(collection, i)).toList();
        };
        values.forEach(value -> elements.add(new Element(persister.hasIndex() ? elements.size() : null, value)));
        return elements;
    }

    private boolean haveSameColumn(Type type, Object value, Object stored) {
        Object column = type.disassemble(value, session, null);
        Object storedColumn = type.disassemble(stored, session, null);
        return Objects.deepEquals(column, storedColumn) || !type.isAssociationType() && type.isEqual(value, stored)
                || isLenient && mayRoundTo(column, storedColumn);
    }

    private static boolean mayRoundTo(Object value, Object stored) {
        return switch (value) {
            case BigDecimal number when stored instanceof BigDecimal rounded ->
                    number.setScale(rounded.scale(), RoundingMode.HALF_UP).equals(rounded);
            case Date time when stored instanceof Date rounded ->
                    Math.abs(time.getTime() - rounded.getTime()) < Duration.ofSeconds(1).toMillis();
            case Temporal time when stored instanceof Temporal rounded && time.isSupported(ChronoUnit.SECONDS) ->
                    time.until(rounded, ChronoUnit.SECONDS) == 0;
            case null, default -> false;
        };
    }
}
