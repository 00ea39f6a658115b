import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.ArrayList;
import java.util.List;

/** Answers each line "TAG VERB WORD" of its input with "TAG ok WORD..." or "TAG failed REASON". See application.py. */
public abstract class Driver {
    abstract void write(String number) throws Exception;

    abstract void read(List<String> numbers) throws Exception;

    abstract void change(String name) throws Exception;

    void serve() throws Exception {
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null;) {
            String[] words = line.split(" ");
            List<String> found = new ArrayList<>();
            try {
                switch (words[1]) {
                    case "write" -> write(words[2]);
                    case "read" -> read(found);
                    default -> change(words[2]);
                }
                System.out.println(words[0] + " ok " + String.join(" ", found));
            } catch (Exception error) {
                System.out.println(words[0] + " failed " + error);
            }
        }
        System.exit(0);
    }
}
