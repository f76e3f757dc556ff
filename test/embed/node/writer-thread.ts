/**
 * An application with its own event loop, for three.test.ts. On a message, it sends commands through its own node, and
 * counts them down in shared memory, which the blocked test thread can read.
 */
import { once } from 'node:events';
import { parentPort, workerData } from 'node:worker_threads';
import { silentLogger } from '../../../src/base/log.ts';
import { LONG_DEADLINE, start } from './rig.ts';

const { options, left } = workerData as { options: object; left: Int32Array };
const { node } = await start({ ...options, logger: silentLogger });
await node.ready();
parentPort!.postMessage('ready');
await once(parentPort!, 'message');
do await node.commands.print(undefined, LONG_DEADLINE);
while (Atomics.sub(left, 0, 1) > 1);
Atomics.notify(left, 0);
await once(parentPort!, 'message');
await node.stop();
