import socket
import subprocess
import sys


def serve(port):
    listener = socket.create_server(("127.0.0.1", port))
    print(flush=True)
    store = {}
    while True:
        with listener.accept()[0] as connection, connection.makefile() as request:
            if write := request.readline().strip():
                key = write.split()[0]
                store[key] = max(write, store.get(key, ""))
            connection.sendall("".join(f"{write}\n" for write in store.values()).encode())


def ask(server, write=""):
    with socket.create_connection(("127.0.0.1", ports[server])) as connection, connection.makefile() as reply:
        connection.sendall(f"{write}\n".encode())
        return {line.split()[0]: line.strip() for line in reply}


def neighbours(node):
    return [server for server in servers if frozenset((node, server)) in links]


if sys.argv[1:]:
    serve(int(sys.argv[1]))
servers, ports, links, seen = {}, {}, set(), {}
for stamp, line in enumerate(sys.stdin):
    match line.split():
        case ["joinServer", server]:
            links |= {frozenset((server, other)) for other in servers}
            port = ports.setdefault(server, 21100 + len(ports))
            servers[server] = subprocess.Popen([sys.executable, __file__, str(port)], stdout=subprocess.PIPE)
            servers[server].stdout.readline()
        case ["killServer", server]:
            servers[server].kill()
            servers.pop(server).wait()
        case ["joinClient" | "createConnection", *pair]:
            links.add(frozenset(pair))
        case ["breakConnection", *pair]:
            links.discard(frozenset(pair))
        case ["stabilize"]:
            for server in [*servers] * len(servers):
                for other in neighbours(server):
                    for write in set(ask(other).values()) - set(ask(server).values()):
                        ask(server, write)
        case ["printStore", server]:
            for key, write in ask(server).items():
                print(f"{key}:{write.split()[2]}")
        case ["put", client, key, value]:
            seen[client, key] = f"{key} {stamp:09} {value}"
            ask(neighbours(client)[0], seen[client, key])
        case ["get", client, key]:
            write = max(ask(server).get(key, "") for server in neighbours(client))
            if write < seen.get((client, key), ""):
                print(f"{key}:ERR_DEP")
            else:
                seen[client, key] = write
                print(f"{key}:{write.split()[2] if write else 'ERR_KEY'}")
for process in servers.values():
    process.kill()
