// java Client.java PORT…, with Jedis in CLASSPATH: see clients.ts.
import java.util.LinkedHashSet;
import redis.clients.jedis.JedisSentinelPool;
import redis.clients.jedis.exceptions.JedisException;

public class Client {
  public static void main(String[] ports) throws InterruptedException {
    var sentinels = new LinkedHashSet<String>();
    for (var port : ports) sentinels.add("127.0.0.1:" + port);
    var pool = new JedisSentinelPool("mymaster", sentinels);
    while (true) {
      try (var client = pool.getResource()) {
        client.incr("jedis");
        System.out.println("written");
      } catch (JedisException error) {
        System.err.println(error);
      }
      Thread.sleep(100);
    }
  }
}
