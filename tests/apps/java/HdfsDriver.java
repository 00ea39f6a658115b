import java.io.IOException;
import java.util.List;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.hdfs.HdfsConfiguration;

/** Directories need no data node. */
public class HdfsDriver extends Driver {
    final FileSystem files = FileSystem.get(new HdfsConfiguration());

    HdfsDriver() throws IOException {}

    void write(String number) throws IOException {
        change("load/" + number);
    }

    void read(List<String> numbers) throws IOException {
        for (var status : files.listStatus(new Path("/load")))
            numbers.add(status.getPath().getName());
    }

    void change(String name) throws IOException {
        if (!files.mkdirs(new Path("/" + name)))
            throw new IOException("cannot create " + name);
    }

    public static void main(String[] args) throws Exception {
        new HdfsDriver().serve();
    }
}
