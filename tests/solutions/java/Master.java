import java.io.*;
import java.net.*;
import java.util.*;

public class Master {
    static final Map<String, Process> servers = new HashMap<>();
    static final Map<String, Integer> ports = new HashMap<>();
    static final Set<Set<String>> links = new HashSet<>();
    static final Map<List<String>, String> seen = new HashMap<>();

    static BufferedReader reader(InputStream stream) {
        return new BufferedReader(new InputStreamReader(stream));
    }

    static String newer(String one, String other) {
        return one.compareTo(other) > 0 ? one : other;
    }

    static void serve(int port) throws IOException {
        var listener = new ServerSocket(port, 50, InetAddress.getLoopbackAddress());
        var store = new HashMap<String, String>();
        System.out.println();
        while (true) {
            try (var connection = listener.accept()) {
                var write = reader(connection.getInputStream()).readLine();
                if (!write.isEmpty()) store.merge(write.split(" ")[0], write, Master::newer);
                connection.getOutputStream().write(String.join("\n", store.values()).getBytes());
            }
        }
    }

    static Map<String, String> ask(String server, String write) throws IOException {
        try (var connection = new Socket(InetAddress.getLoopbackAddress(), ports.get(server))) {
            connection.getOutputStream().write((write + "\n").getBytes());
            var store = new HashMap<String, String>();
            reader(connection.getInputStream()).lines().forEach(line -> store.put(line.split(" ")[0], line));
            return store;
        }
    }

    static List<String> neighbours(String node) {
        return servers.keySet().stream().filter(s -> !s.equals(node) && links.contains(Set.of(node, s))).toList();
    }

    static void stabilize() throws IOException {
        for (int round = 0; round < servers.size(); round++)
            for (var server : servers.keySet())
                for (var other : neighbours(server)) {
                    var own = ask(server, "").values();
                    for (var write : ask(other, "").values()) if (!own.contains(write)) ask(server, write);
                }
    }

    static String get(String client, String key) throws IOException {
        var write = "";
        for (var server : neighbours(client)) write = newer(write, ask(server, "").getOrDefault(key, ""));
        if (!seen.merge(List.of(client, key), write, Master::newer).equals(write)) return "ERR_DEP";
        return write.isEmpty() ? "ERR_KEY" : write.split(" ")[2];
    }

    public static void main(String[] arguments) throws Exception {
        if (arguments.length > 0) serve(Integer.parseInt(arguments[0]));
        int stamp = 0;
        for (var lines = new Scanner(System.in); lines.hasNextLine(); stamp++) {
            var words = lines.nextLine().split(" ");
            switch (words[0]) {
                case "joinServer" -> {
                    for (var other : servers.keySet()) links.add(Set.of(words[1], other));
                    ports.putIfAbsent(words[1], 21300 + ports.size());
                    servers.put(words[1], new ProcessBuilder("java", "Master", ports.get(words[1]).toString()).start());
                    servers.get(words[1]).getInputStream().read();
                }
                case "killServer" -> servers.remove(words[1]).destroyForcibly().waitFor();
                case "joinClient", "createConnection" -> links.add(Set.of(words[1], words[2]));
                case "breakConnection" -> links.remove(Set.of(words[1], words[2]));
                case "stabilize" -> stabilize();
                case "printStore" -> ask(words[1], "").forEach((k, w) -> System.out.println(k + ":" + w.split(" ")[2]));
                case "put" -> {
                    var write = String.format("%s %09d %s", words[2], stamp, words[3]);
                    seen.put(List.of(words[1], words[2]), write);
                    ask(neighbours(words[1]).get(0), write);
                }
                case "get" -> System.out.println(words[2] + ":" + get(words[1], words[2]));
            }
        }
        for (var process : servers.values()) process.destroyForcibly().waitFor();
    }
}
