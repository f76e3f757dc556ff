/** The program of the thread that runs a cluster's relays. relay-thread.ts starts it, and sends it calls. */
import { workerData } from 'node:worker_threads';
import { Relay } from './relay.ts';
import type { RelayCall, RelayChannel } from './relay-thread.ts';

const { port, answered }: RelayChannel = workerData;
const relays = new Map<string, Relay>();

async function carryOut({ from, method, args }: RelayCall): Promise<null> {
  if (method === 'start') relays.set(from, await Reflect.apply(Relay.start, Relay, args));
  else Reflect.apply(Relay.prototype[method], relays.get(from), args);
  return null;
}

port.on('message', async (call: RelayCall) => {
  port.postMessage(await carryOut(call).catch((error: Error) => error));
  Atomics.store(answered, 0, 1);
  Atomics.notify(answered, 0);
});
