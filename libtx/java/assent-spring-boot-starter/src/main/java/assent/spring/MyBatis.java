package assent.spring;

import java.util.List;
import org.springframework.beans.BeanWrapper;
import org.springframework.beans.PropertyAccessorFactory;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.util.ClassUtils;

/** Keeps MyBatis from answering a query for one shard with the row that it has cached for another. */
final class MyBatis {
    private static final String FACTORY = "org.apache.ibatis.session.SqlSessionFactory";

    private MyBatis() {}

    /** Limits the local cache of the factories on these routes to one statement. */
    static void limitCaches(ListableBeanFactory beans, List<Route> routes) {
        if (!ClassUtils.isPresent(FACTORY, null)) {
            return;
        }
        for (Object factory : beans.getBeansOfType(ClassUtils.resolveClassName(FACTORY, null), false, true).values()) {
            BeanWrapper settings = PropertyAccessorFactory.forBeanPropertyAccess(factory);
            Object source = settings.getPropertyValue("configuration.environment.dataSource");
            if (routes.stream().anyMatch(route -> route.source() == source)) {
                settings.setPropertyValue("configuration.localCacheScope", "STATEMENT");
            }
        }
    }
}
