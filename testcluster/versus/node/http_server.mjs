// Responds to /N after N milliseconds. SIGUSR2 makes it respond with 503. ../python/adapters.py runs it.

import { createServer } from "node:http";

let status = 200;
process.on("SIGUSR2", () => (status = 503));

const server = createServer((request, response) => {
  const respond = () => response.writeHead(status, { "content-length": 2 }).end("ok");
  const delay = Number(request.url?.slice(1));
  if (delay > 0) setTimeout(respond, delay);
  else respond();
});
server.listen(Number(process.argv[2]), "127.0.0.1", () => console.log("ready"));
