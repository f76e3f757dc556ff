/** An application with an event loop of its own. When told, it writes through its node, and counts that in shared memory. */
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
