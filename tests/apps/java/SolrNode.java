import org.apache.solr.embedded.JettySolrRunner;

/** SolrNode HOME PORT */
public class SolrNode {
    public static void main(String[] args) throws Exception {
        new JettySolrRunner(args[0], Integer.parseInt(args[1])).start();
        System.out.println("Solr is up");
    }
}
