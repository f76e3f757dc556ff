/** Replaces the state machine of a running cluster by that of another module. */
import { pathToFileURL } from 'node:url';
import { pause } from '../../base/clock.ts';
import type { MachineCode } from '../../core/types.ts';
import { ScriptoriumError } from '../../errors.ts';
import { CodeLibrary } from '../../machine/programs/library.ts';
import type { Access } from '../../net/security.ts';
import { connectTo } from '../../rpc/status-queries.ts';
import { encodeRequest } from '../../wire/client-protocol.ts';
import type { Snapshot } from '../../wire/snapshot.ts';
import { type Contacts, findLeader } from './members.ts';
import { takeSnapshot } from './snapshots.ts';

const ATTEMPTS = 5;

/**
 * Has each worker try the new module on a copy of the state, one after another. Then orders all of them to replace the state
 * machine at one place in the log, and stores a snapshot of the new one. The module must lie beside the old one on the
 * leader's host: no client can bring code to a worker. Rejects like `findLeader` and `takeSnapshot`, with
 * CODE_MISSING, and with STATE_MACHINE_FAILED if the new state machine does not accept the state. If the outcome is
 * `unknown`, the `code` in the status of the workers tells it.
 */
export async function swapMachine(contacts: Contacts, path: string): Promise<Snapshot> {
  const { own: code } = await CodeLibrary.open({ module: pathToFileURL(path) });
  const leader = await findLeader(contacts);
  // The leader comes first, and stores the bundle for the others.
  const workers = [leader.address, ...leader.status.workers.map(({ address }) => address)];
  for (const address of workers) await ask(address, contacts, code, true);
  await ask((await findLeader(contacts)).address, contacts, code, false);
  return await snapshotOf(code, contacts, leader.status.heartbeatMillis);
}

/** Workers that start from this snapshot need only the new module. */
async function snapshotOf(code: MachineCode, contacts: Contacts, heartbeatMillis: number): Promise<Snapshot> {
  let reason = 'the snapshots were begun before';
  for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
    try {
      const snapshot = await takeSnapshot(contacts);
      if (snapshot.code?.hash === code.hash) return snapshot;
    } catch (error) {
      reason = error instanceof Error ? error.message : String(error);
    }
    await pause(heartbeatMillis); // scribes hear of the last commit with the next heartbeat
  }
  const message = `the state machine is ${code.file} now, but no snapshot of its state was stored: ${reason}; run \`snapshot take\``;
  throw new ScriptoriumError('SNAPSHOT_REFUSED', message, { outcome: 'executed' });
}

async function ask(address: string, access: Access, code: MachineCode, isTrial: boolean): Promise<void> {
  const worker = await connectTo(address, access);
  try {
    const answer = await worker.request((request) => encodeRequest({ kind: 'swap', request, isTrial, code }));
    if (answer.kind !== 'failure') return;
    const { outcome, message } = answer;
    throw new ScriptoriumError(answer.code, `the worker at ${address}: ${message}`, {
      outcome: isTrial ? 'not-executed' : outcome, // a trial has no effect
    });
  } finally {
    worker.close();
  }
}
