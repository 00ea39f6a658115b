package test;

import java.util.Map;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.core.env.Environment;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RestController;

/** Serves its settings below "shop", as Spring binds them. */
@RestController
@SpringBootApplication
public class SpringClient {
    final Environment environment;

    SpringClient(Environment environment) {
        this.environment = environment;
    }

    @GetMapping("/")
    Map<String, String> settings() {
        return Binder.get(environment).bind("shop", Bindable.mapOf(String.class, String.class)).get();
    }

    public static void main(String[] args) {
        SpringApplication.run(SpringClient.class, args);
    }
}
