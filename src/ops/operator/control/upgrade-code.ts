/** Replaces the state machine of a running cluster by that of another module. */
import { pathToFileURL } from 'node:url';
import { pause, systemClock } from '../../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { connectTo } from '../../../net/rpc/status-queries.ts';
import type { Access } from '../../../net/security.ts';
import type { OfferedCode } from '../../../node/machine/code.ts';
import { CodeLibrary } from '../../../node/machine/programs/library.ts';
import { type CodeUpgradeStep, type DryRunResult, encodeRequest } from '../../../wire/client-protocol.ts';
import type { Snapshot } from '../../../wire/snapshot.ts';
import { type Contacts, findLeader } from './members.ts';
import { takeSnapshot } from './snapshots.ts';

const ATTEMPTS = 5;
const RESTART_MILLIS = 30_000;
const POLL_MILLIS = 200;

/**
 * Has each worker try the new module on a copy of the state, one after another. Then orders all of them to replace the
 * state machine at one place in the log, and stores a snapshot of the new one. The module must lie beside the old one on
 * the leader's host: no client can bring code to a worker. Rejects with SNAPSHOT_REFUSED, NO_LEADER, UNREACHABLE or a
 * server's refusal, with CODE_MISSING, and with CHANGE_REFUSED if the new state machine does not accept the state. If the
 * outcome is `unknown`, the `code` in the status of the workers tells it.
 */
export async function upgradeMachine(
  contacts: Contacts,
  path: string,
  replays = false,
  settings?: object,
): Promise<Snapshot> {
  const { offered } = await CodeLibrary.open({ module: pathToFileURL(path), settings });
  return await upgradeCode(contacts, offered, replays);
}

/** Has the leader try the module on a copy of the state, and changes nothing. Rejects with NO_LEADER, UNREACHABLE or CODE_MISSING. */
export async function dryRunMachine(
  contacts: Contacts,
  path: string,
  query: Uint8Array,
  settings?: object,
): Promise<DryRunResult> {
  const { offered } = await CodeLibrary.open({ module: pathToFileURL(path), settings });
  return await dryRunAt((await findLeader(contacts)).address, contacts, offered, query);
}

export async function dryRunAt(
  address: string,
  access: Access,
  code: OfferedCode,
  query: Uint8Array,
): Promise<DryRunResult> {
  const dryRunResult = await ask(address, access, code, 'try', query);
  if (dryRunResult !== undefined) return dryRunResult;
  throw new ScriptoriumError('BAD_FRAME', 'the worker has answered a dry run with something else', {
    outcome: 'not-executed',
  });
}

/** Has each worker try bundled code, orders all of them to run it, and stores a snapshot of the new state machine. */
export async function upgradeCode(contacts: Contacts, code: OfferedCode, replays = false): Promise<Snapshot> {
  const leader = await findLeader(contacts);
  if (replays) await replay(leader.address, contacts, code);
  else {
    // The leader comes first, and stores the bundle for the others.
    for (const { address } of [leader, ...leader.status.workers]) await ask(address, contacts, code, 'try');
    await ask((await findLeader(contacts)).address, contacts, code, 'order');
  }
  return await snapshotOf(code, contacts, leader.status.heartbeatMillis);
}

/**
 * Like `upgradeCode`, for code that the usual dry run would refuse: it is ordered if it answers the query `condition` on the last state
 * without throwing. Each other worker must first load it, since one that cannot would stop at the order.
 */
export async function upgradeCodeIf(contacts: Contacts, code: OfferedCode, condition: Uint8Array): Promise<Snapshot> {
  const leader = await findLeader(contacts);
  for (const { address } of leader.status.workers) await dryRunAt(address, contacts, code, condition);
  await ask(leader.address, contacts, code, 'order', condition);
  return await snapshotOf(code, contacts, leader.status.heartbeatMillis);
}

/** The order restarts all workers, so the leader cannot answer. They need about as long as its dry run did. */
async function replay(address: string, contacts: Contacts, code: OfferedCode): Promise<void> {
  const start = systemClock.now();
  await ask(address, contacts, code, 'replay').catch(async (error: unknown) => {
    if (!isScriptoriumError(error) || error.outcome !== 'unknown') throw error;
    const deadline = systemClock.now() + 2 * (systemClock.now() - start) + RESTART_MILLIS;
    while ((await findLeader(contacts).catch(() => null))?.status.code !== code.hash) {
      if (systemClock.now() > deadline) throw error;
      await pause(POLL_MILLIS);
    }
  });
}

/** Workers that start from this snapshot need only the new module. */
async function snapshotOf(code: OfferedCode, contacts: Contacts, heartbeatMillis: number): Promise<Snapshot> {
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
  const message = `the code is ${code.file} now, but no snapshot of its state was stored: ${reason}; run \`snapshot take\``;
  throw new ScriptoriumError('SNAPSHOT_REFUSED', message, { outcome: 'executed' });
}

async function ask(
  address: string,
  access: Access,
  code: OfferedCode,
  step: CodeUpgradeStep,
  query?: Uint8Array,
): Promise<DryRunResult | undefined> {
  const optional =
    code.settings === undefined
      ? query && { query }
      : { query: query ?? new Uint8Array(0), settings: Buffer.from(code.settings) };
  const worker = await connectTo(address, access);
  try {
    const answer = await worker
      .request((request) => encodeRequest({ kind: 'codeUpgrade', request, step, code, ...optional }))
      .catch((cause: unknown) => {
        if (step !== 'try' || !isScriptoriumError(cause) || cause.code !== 'CONNECTION_LOST') throw cause;
        const message = `the worker at ${address} was lost while it tried ${code.file}; nothing has changed, so try again`;
        throw new ScriptoriumError(cause.code, message, { outcome: 'not-executed', cause });
      });
    if (answer.kind !== 'failure') return answer.kind === 'codeUpgraded' ? answer.dryRunResult : undefined;
    const { outcome, message } = answer;
    throw new ScriptoriumError(answer.code, `the worker at ${address}: ${message}`, {
      outcome: step === 'try' ? 'not-executed' : outcome, // a dry run has no effect
    });
  } finally {
    worker.close();
  }
}
