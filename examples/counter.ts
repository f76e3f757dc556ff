import { createServer, type ServerResponse } from 'node:http';
import { startNode } from 'scriptorium';
import { defineMachine } from 'scriptorium/machine';

const machine = defineMachine({
  name: 'counter',
  state: () => ({ count: 0 }),
  commands: (command) => ({ add: command((state) => ++state.count) }),
  queries: (query) => ({ count: query((state) => state.count) }),
});
const [port, directory, address, ...peers] = process.argv.slice(2);
const node = await startNode({ directory, address, peers, secret: process.env.SECRET, machine });
const run = (method = '') => (method === 'POST' ? node.commands.add() : node.queries.count()).then(String);
const fail = (reply: ServerResponse) => (error: Error) => reply.writeHead(503).end(error.message);
createServer(({ method }, reply) => run(method).then((count) => reply.end(count), fail(reply))).listen(port);
