/**
 * Computes the fingerprints of the node's own code and of the running code, for the application's thread
 * (apps/typed/client/code-check.ts). This file runs in the node's thread, which has both bundles but must keep sending
 * heartbeats. So each bundle is parsed in a thread of its own, which ends afterwards.
 */

import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import { codeIdOf } from '../apps/typed/format/calls.ts';
import type { Comparison, Fingerprints } from '../apps/typed/format/fingerprints.ts';
import { announceChange } from '../base/changes.ts';
import { idleClock } from '../base/clock.ts';
import { ScriptoriumError } from '../base/errors.ts';
import { threadOptions } from '../base/thread-options.ts';
import type { MachineCode } from '../core/types.ts';
import type { Bundle } from '../node/machine/code.ts';
import type { CodeLibrary } from '../node/machine/programs/library.ts';
import type { WorkerNode } from '../node/worker/node.ts';

/** The fingerprints of the two bundles that were compared last, by hash. Each thread has a map of its own. */
const known = new Map<string, Promise<Fingerprints>>();

/** Resolves with null if the worker no longer runs the code with this id. */
export async function compareCode({ codes }: WorkerNode, id: string): Promise<Comparison | null> {
  if (codes === null || codeIdOf(codes.running.hash) !== id) return null;
  const { library } = codes;
  for (const hash of known.keys()) if (hash !== library.own.hash && hash !== codes.running.hash) known.delete(hash);
  const [own, running] = await Promise.all([cached(library, library.own), cached(library, codes.running)]);
  return { own, running };
}

/** How far the node is with the comparison that it makes before it is ready for the first time. */
let firstComparison: 'due' | 'running' | 'over' = 'due';

/**
 * Returns a reason while the node makes its first comparison, and begins that comparison. All calls wait for it, so a
 * load balancer must not send any yet. A later deploy does not make a node unready, because all nodes would then be
 * unready at once. A failed comparison ends the wait too, and the calls then report the failure.
 */
export function whyComparing(worker: WorkerNode): string | null {
  const { codes } = worker;
  if (firstComparison === 'over' || codes === null) return null;
  if (codes.running.hash === codes.library.own.hash) {
    firstComparison = 'over';
    return null;
  }
  if (firstComparison === 'due') {
    firstComparison = 'running';
    const end = (): void => {
      firstComparison = 'over';
      announceChange();
    };
    compareCode(worker, codeIdOf(codes.running.hash)).then(end, end);
  }
  return 'it is comparing its code with the code that the cluster runs';
}

function cached(library: CodeLibrary, code: MachineCode): Promise<Fingerprints> {
  const fingerprints = known.get(code.hash) ?? compute(library, code);
  known.set(code.hash, fingerprints);
  return fingerprints;
}

async function compute(library: CodeLibrary, code: MachineCode): Promise<Fingerprints> {
  try {
    return await fingerprintsOf((await library.programOf(code)) as Bundle);
  } catch (cause) {
    known.delete(code.hash);
    const message = `this node cannot compare its code with the running code (${String(cause)}); retry, or wait for the deploy`;
    throw new ScriptoriumError('CODE_DIFFERS', message, { cause });
  }
}

type Parsed = Pick<Bundle, 'hash' | 'text' | 'settings'>;

async function parse({ text, settings }: Parsed): Promise<Fingerprints> {
  const thread = new Worker(new URL('../apps/typed/release/fingerprint-thread.js', import.meta.url), {
    ...threadOptions(),
    name: 'fingerprints',
    workerData: { text, settings },
  });
  const [fingerprints] = await once(thread, 'message');
  return fingerprints;
}

let fingerprintsOf = parse;

/** Makes this thread get its fingerprints from another thread, which calls `sharedFingerprints`. */
export function delegateFingerprints(ask: typeof parse): void {
  fingerprintsOf = ask;
}

/** How long `sharedFingerprints` keeps a result. The shards of a machine ask within moments of each other. */
const SHARED_MILLIS = 60_000;
const shared = new Map<string, Promise<Fingerprints>>();

/** Parses a bundle once for all the shards that ask. */
export function sharedFingerprints(bundle: Parsed): Promise<Fingerprints> {
  const earlier = shared.get(bundle.hash);
  if (earlier !== undefined) return earlier;
  const fingerprints = parse(bundle);
  const forget = (): boolean => shared.delete(bundle.hash);
  shared.set(bundle.hash, fingerprints);
  fingerprints.then(() => idleClock.setTimer(SHARED_MILLIS, forget), forget);
  return fingerprints;
}
