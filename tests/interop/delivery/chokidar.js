// Like server.py, with chokidar as the watcher.
const fs = require("node:fs");
const http = require("node:http");
const chokidar = require("chokidar");

const { CONF, PORT } = process.env;
let value;

function load() {
  const read = (name) => fs.readFileSync(`${CONF}/${name}`, "utf8").trim().replace("port=", "");
  value = [...new Set(["server.ini", "sub/last.ini"].map(read))].join(" ");
}

chokidar
  .watch(CONF)
  .on("all", (_, path) => path.endsWith("/server.ini") && load())
  .on("ready", () => http.createServer((_, reply) => reply.end(value)).listen(PORT, "127.0.0.1"));
