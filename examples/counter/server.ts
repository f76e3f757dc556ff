/**
 * A replicated counter over HTTP: POST adds one, and GET reads the count. Start it three times, with the same SECRET:
 *
 *   node server.ts HTTP_PORT DIRECTORY ADDRESS PEER PEER PEER
 *
 * Before Node.js 22.18, compile it first.
 */
import { createServer } from 'node:http';
import { startNode } from 'scriptorium';
import machine from './machine.ts';

const [port, directory, address, ...peers] = process.argv.slice(2);
const secret = process.env.SECRET;
const node = await startNode({ directory, address, peers, secret, machine });

const server = createServer(async (request, response) => {
  try {
    const count = request.method === 'POST' ? await node.commands.add() : await node.queries.count();
    response.end(String(count));
  } catch (error) {
    response.writeHead(503).end(error instanceof Error ? error.message : String(error));
  }
});
server.listen(port);
