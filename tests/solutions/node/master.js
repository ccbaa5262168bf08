const { spawn } = require("node:child_process");
const { once } = require("node:events");
const net = require("node:net");
const { createInterface } = require("node:readline");
const { text } = require("node:stream/consumers");

const [servers, ports, seen, links] = [new Map(), new Map(), new Map(), new Set()];
const link = (...pair) => pair.sort().join();
const neighbours = (node) => [...servers.keys()].filter((server) => links.has(link(node, server)));

function serve(port) {
  const store = new Map();
  const answer = async (connection) => {
    const [write] = await once(createInterface({ input: connection }), "line");
    const [key] = write.split(" ");
    if (write > (store.get(key) ?? "")) store.set(key, write);
    connection.end([...store.values()].join("\n"));
  };
  net.createServer(answer).listen(port, "127.0.0.1", () => console.log());
}

async function ask(server, write = "") {
  const connection = net.connect(ports.get(server), "127.0.0.1");
  connection.write(`${write}\n`);
  const writes = (await text(connection)).split("\n").filter(Boolean);
  return new Map(writes.map((line) => [line.split(" ")[0], line]));
}

async function kill(server) {
  servers.get(server).kill("SIGKILL");
  await once(servers.get(server), "exit");
  servers.delete(server);
}

let stamp = 0;
const commands = {
  async joinServer(server) {
    for (const other of servers.keys()) links.add(link(server, other));
    if (!ports.has(server)) ports.set(server, 21400 + ports.size);
    servers.set(server, spawn("node", [__filename, ports.get(server)]));
    await once(servers.get(server).stdout, "data");
  },
  killServer: kill,
  joinClient: (a, b) => links.add(link(a, b)),
  createConnection: (a, b) => links.add(link(a, b)),
  breakConnection: (a, b) => links.delete(link(a, b)),
  async stabilize() {
    for (const _ of servers)
      for (const server of servers.keys())
        for (const other of neighbours(server)) {
          const own = await ask(server);
          for (const [key, write] of await ask(other)) if (write !== own.get(key)) await ask(server, write);
        }
  },
  async printStore(server) {
    for (const [key, write] of await ask(server)) console.log(`${key}:${write.split(" ")[2]}`);
  },
  async put(client, key, value) {
    const write = `${key} ${String(++stamp).padStart(9, "0")} ${value}`;
    seen.set(`${client} ${key}`, write);
    await ask(neighbours(client)[0], write);
  },
  async get(client, key) {
    const stores = await Promise.all(neighbours(client).map((server) => ask(server)));
    const write = stores.map((store) => store.get(key) ?? "").sort().pop();
    if (write < (seen.get(`${client} ${key}`) ?? "")) return console.log(`${key}:ERR_DEP`);
    seen.set(`${client} ${key}`, write);
    console.log(`${key}:${write ? write.split(" ")[2] : "ERR_KEY"}`);
  },
};

async function main() {
  for await (const line of createInterface({ input: process.stdin })) {
    const [name, ...words] = line.split(" ");
    await commands[name](...words);
  }
  for (const server of [...servers.keys()]) await kill(server);
}

if (process.argv[2]) serve(Number(process.argv[2]));
else main();
