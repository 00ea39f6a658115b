import java.util.List;
import org.apache.hadoop.hbase.TableName;
import org.apache.hadoop.hbase.client.ColumnFamilyDescriptorBuilder;
import org.apache.hadoop.hbase.client.Connection;
import org.apache.hadoop.hbase.client.ConnectionFactory;
import org.apache.hadoop.hbase.client.Put;
import org.apache.hadoop.hbase.client.Scan;
import org.apache.hadoop.hbase.client.Table;
import org.apache.hadoop.hbase.client.TableDescriptorBuilder;

public class HBaseDriver extends Driver {
    static final byte[] FAMILY = {'f'};
    final Connection connection = ConnectionFactory.createConnection();
    final Table table;

    HBaseDriver() throws Exception {
        change("load");
        table = connection.getTable(TableName.valueOf("load"));
    }

    void write(String number) throws Exception {
        table.put(new Put(number.getBytes()).addColumn(FAMILY, FAMILY, FAMILY));
    }

    void read(List<String> numbers) throws Exception {
        try (var rows = table.getScanner(new Scan())) {
            rows.forEach(row -> numbers.add(new String(row.getRow())));
        }
    }

    void change(String name) throws Exception {
        connection.getAdmin().createTable(TableDescriptorBuilder.newBuilder(TableName.valueOf(name))
            .setColumnFamily(ColumnFamilyDescriptorBuilder.of(FAMILY)).build());
    }

    public static void main(String[] args) throws Exception {
        new HBaseDriver().serve();
    }
}
