package example;

import java.util.Set;
import org.springframework.cloud.autoconfigure.RefreshAutoConfiguration.RefreshProperties;
import org.springframework.cloud.context.refresh.ConfigDataContextRefresher;
import org.springframework.cloud.context.scope.refresh.RefreshScope;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.stereotype.Component;

/** Makes POST /actuator/refresh fail for a bad release, and succeed once kvctl has reverted it. */
@Component
class ReleaseRefresher extends ConfigDataContextRefresher {
    ReleaseRefresher(ConfigurableApplicationContext context, RefreshScope scope,
            RefreshProperties properties) {
        super(context, scope, properties);
    }

    /** Spring would create the beans only for the next request, after the release was accepted. */
    @Override
    public synchronized Set<String> refresh() {
        Set<String> changed = super.refresh();
        var beans = getContext().getBeanFactory();
        for (String name : beans.getBeanDefinitionNames()) {
            if ("refresh".equals(beans.getBeanDefinition(name).getScope())) {
                beans.getBean(name);
            }
        }
        return changed;
    }

    /** Spring would keep the values of an application.yaml that a release or revert has removed. */
    @Override
    protected void updateEnvironment() {
        var environment = getContext().getEnvironment();
        String file = environment.resolvePlaceholders("${CONFIG_DIR}/application.yaml");
        for (var source : environment.getPropertySources()) {
            if (source.getName().contains(file)) {
                environment.getPropertySources().remove(source.getName());
            }
        }
        super.updateEnvironment();
    }
}
