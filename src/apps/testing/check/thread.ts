/**
 * The worker thread in which `checkMachine` runs a state machine. A separate thread is needed because loading a state
 * machine replaces global functions such as `Date.now`, and the test's own thread must keep the originals.
 */
import './host.ts';
import { parentPort, workerData } from 'node:worker_threads';
import { compare } from './compare.ts';
import { describe } from './describe.ts';
import { exactLoader, quickLoader } from './instance.ts';
import type { Setup, TestCase } from './steps.ts';

const setup: Setup = workerData;
const exact = exactLoader(setup);
// `quickLoader` needs one earlier load by `exactLoader`, which sets up globals (instance.ts).
const module = await exact();
const quick = quickLoader(setup);
parentPort?.postMessage(describe(module));
parentPort?.on('message', async ({ steps, isExact, only }: TestCase) => {
  parentPort?.postMessage(await compare(steps, isExact ? exact : quick, only));
});
