package assent.adapter;

import assent.Assent;
import assent.servlet.AssentFilter;
import assent.spring.AssentTransactionManager;
import assent.spring.web.AssentJoinAutoConfiguration;
import jakarta.servlet.DispatcherType;
import jakarta.servlet.ServletException;
import jakarta.servlet.http.HttpServlet;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import javax.sql.DataSource;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.boot.tomcat.autoconfigure.servlet.TomcatServletWebServerAutoConfiguration;
import org.springframework.boot.web.servlet.FilterRegistrationBean;
import org.springframework.boot.web.servlet.ServletRegistrationBean;
import org.springframework.boot.webmvc.autoconfigure.DispatcherServletAutoConfiguration;
import org.springframework.boot.webmvc.autoconfigure.WebMvcAutoConfiguration;
import org.springframework.boot.webmvc.autoconfigure.error.ErrorMvcAutoConfiguration;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.http.HttpStatus;
import org.springframework.web.bind.annotation.ExceptionHandler;
import org.springframework.web.bind.annotation.RequestMapping;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.server.ResponseStatusException;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.json.JsonMapper;

/** The service of tests/e2e/calls on Tomcat: Spring MVC with the starter, or a servlet with only the filter. */
public final class Service extends Spring {
    private static final JsonMapper JSON = new JsonMapper();
    private static ConfigurableApplicationContext application;

    private final boolean usesMvc;

    /** Is answered with 200. */
    private static final class Handled extends RuntimeException {
        private static final long serialVersionUID = 1;
    }

    private Service(Assent assent, Map<String, DataSource> banks, boolean usesMvc) {
        super(assent, banks);
        this.usesMvc = usesMvc;
    }

    public static void main(String[] arguments) throws Exception {
        String driver = arguments.length > 1 ? arguments[1] : "pgjdbc";
        RulesAdapter.serve(driver, (assent, banks) -> new Service(assent, banks, arguments[0].equals("mvc")));
        application.close();
    }

    @Override
    Map<String, Object> start(JsonNode setup) {
        SpringApplication boot = new SpringApplication(usesMvc ? Mvc.class : Plain.class);
        boot.addInitializers(context -> {
            context.getBeanFactory().registerSingleton("service", this);
            context.getBeanFactory().registerSingleton("assent", assent);
            context.getBeanFactory().registerSingleton("manager", new AssentTransactionManager(assent));
        });
        application = boot.run("--server.address=127.0.0.1", "--server.port=0", "--spring.main.banner-mode=off",
                "--assent.join.enabled=true");
        int port = application.getEnvironment().getRequiredProperty("local.server.port", Integer.class);
        return Map.of("port", port, "handles_errors", usesMvc);
    }

    /** The only step outside of a request is "close". */
    @Override
    void runStep(JsonNode step, List<String> seen) {
        assent.close();
    }

    private void handle(HttpServletRequest request, HttpServletResponse response) throws Exception {
        new RulesAdapter(new Handler(request, response)).runAll(JSON.readTree(request.getParameter("steps")));
    }

    private final class Handler extends Spring {
        private final HttpServletRequest request;
        private final HttpServletResponse response;

        Handler(HttpServletRequest request, HttpServletResponse response) {
            super(Service.this.assent, Service.this.banks);
            this.request = request;
            this.response = response;
        }

        @Override
        void runStep(JsonNode step, List<String> seen) throws IOException {
            switch (step.get(0).asString()) {
                case "status" -> response.setStatus(step.get(1).asInt());
                case "header" -> response.setHeader(step.get(1).asString(), step.get(2).asString());
                case "echo" -> response.getWriter()
                        .print(Objects.requireNonNullElse(request.getHeader(step.get(1).asString()), "none"));
                case "handled" -> throw new Handled();
                case "missing" -> throw new ResponseStatusException(HttpStatus.NOT_FOUND);
                case "pieces" -> {
                    response.getWriter().print("do");
                    response.flushBuffer();
                    response.getWriter().print("ne");
                }
                default -> throw new AssertionError("unknown step: " + step);
            }
        }
    }

    @RestController
    @ImportAutoConfiguration({TomcatServletWebServerAutoConfiguration.class, DispatcherServletAutoConfiguration.class,
        WebMvcAutoConfiguration.class, ErrorMvcAutoConfiguration.class, AssentJoinAutoConfiguration.class})
    static class Mvc {
        private final Service service;

        Mvc(Service service) {
            this.service = service;
        }

        @RequestMapping("/run")
        void run(HttpServletRequest request, HttpServletResponse response) throws Exception {
            service.handle(request, response);
        }

        @ExceptionHandler(Handled.class)
        String apologize() {
            return "sorry";
        }
    }

    @ImportAutoConfiguration(TomcatServletWebServerAutoConfiguration.class)
    static class Plain {
        @Bean
        FilterRegistrationBean<AssentFilter> filter(Assent assent) {
            FilterRegistrationBean<AssentFilter> filter = new FilterRegistrationBean<>(new AssentFilter(assent));
            filter.setDispatcherTypes(DispatcherType.REQUEST, DispatcherType.ERROR);
            return filter;
        }

        @Bean
        ServletRegistrationBean<HttpServlet> servlet(Service service) {
            return new ServletRegistrationBean<>(new HttpServlet() {
                private static final long serialVersionUID = 1;

                @Override
                protected void service(HttpServletRequest request, HttpServletResponse response)
                        throws IOException, ServletException {
                    try {
                        service.handle(request, response);
                    } catch (ResponseStatusException e) {
                        response.sendError(e.getStatusCode().value());
                    } catch (Exception e) {
                        throw new ServletException(e);
                    }
                }
            }, "/run");
        }
    }
}
