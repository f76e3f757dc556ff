/**
 * The operator's side of a code upgrade, which replaces the state machine of a running cluster. It has three steps:
 * each worker does a dry run of the new code; the leader is asked to append the code upgrade to the log; and a snapshot
 * is taken with the new code.
 */
import { pathToFileURL } from 'node:url';
import { pause, systemClock } from '../../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { withConnection } from '../../../net/rpc/status-queries.ts';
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
 * Upgrades the cluster to the module at `path`; see `upgradeCode`. A client is never allowed to send code to a worker.
 * So the leader's host must also have a copy of the module, in the same folder as the leader's own module.
 *
 * Rejects with CHANGE_REFUSED if the new state machine does not accept the state. It also rejects with CODE_MISSING,
 * SNAPSHOT_REFUSED, NO_LEADER, UNREACHABLE, or the error of a server that refuses the caller. After an error with the
 * outcome `unknown`, the field `code` in the workers' status shows which code runs.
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

/** Does the leader's dry run with which `upgradeMachine` begins, and changes nothing. Rejects as that function does. */
export async function tryMachine(contacts: Contacts, path: string, settings?: object): Promise<void> {
  const { offered } = await CodeLibrary.open({ module: pathToFileURL(path), settings });
  await ask((await findLeader(contacts)).address, contacts, offered, 'try');
}

/**
 * Does a dry run of the module at `path` on the leader, and changes nothing. The old and the new code both answer
 * `query`. Rejects with NO_LEADER, UNREACHABLE or CODE_MISSING.
 */
export async function dryRunMachine(
  contacts: Contacts,
  path: string,
  query: Uint8Array,
  settings?: object,
): Promise<DryRunResult> {
  const { offered } = await CodeLibrary.open({ module: pathToFileURL(path), settings });
  return await dryRunAt((await findLeader(contacts)).address, contacts, offered, query);
}

/** Does a dry run of `code` on the worker at `address`, and returns its result. */
export async function dryRunAt(
  address: string,
  access: Access,
  code: OfferedCode,
  query: Uint8Array,
): Promise<DryRunResult> {
  const dryRunResult = await ask(address, access, code, 'try', query);
  if (dryRunResult !== undefined) return dryRunResult;
  throw new ScriptoriumError('BAD_FRAME', "the worker's answer contains no result of the dry run", {
    outcome: 'not-executed',
  });
}

/**
 * Does a dry run of `code` on each worker in turn, then orders the code upgrade, and returns a snapshot taken with the
 * new code. With `replays`, only the leader does a dry run, and the workers do not carry their state over: they
 * restart, and rebuild the state by applying the log with the new code.
 */
export async function upgradeCode(contacts: Contacts, code: OfferedCode, replays = false): Promise<Snapshot> {
  const leader = await findLeader(contacts);
  if (replays) await replay(leader.address, contacts, code);
  else {
    // The leader goes first, because it stores the bundle from which the other workers load the code.
    for (const { address } of [leader, ...leader.status.workers]) await ask(address, contacts, code, 'try');
    await ask((await findLeader(contacts)).address, contacts, code, 'order');
  }
  return await snapshotOf(code, contacts, leader.status.heartbeatMillis);
}

/**
 * Upgrades the cluster to `code` for a rollback. A rollback needs its own check, the query `condition`. The default
 * check of a typed machine refuses the old code once commands have run after the migration. The steps are:
 * 1. The other workers do a dry run, only to check that they can load `code`. A worker that cannot load `code` would
 *    stop at the code upgrade.
 * 2. The leader uses `code` to run the query `condition` on a copy of the latest state.
 * 3. Unless the query throws, the leader orders the code upgrade.
 */
export async function upgradeCodeIf(contacts: Contacts, code: OfferedCode, condition: Uint8Array): Promise<Snapshot> {
  const leader = await findLeader(contacts);
  for (const { address } of leader.status.workers) await dryRunAt(address, contacts, code, condition);
  await ask(leader.address, contacts, code, 'order', condition);
  return await snapshotOf(code, contacts, leader.status.heartbeatMillis);
}

/**
 * Orders a code upgrade that replays the log, and waits until the new code runs. The order restarts every worker, so
 * the leader's reply is usually lost. The function then polls the leader's status.
 *
 * The polling must allow time for the workers to replay the log. The leader replays the log as a dry run during `ask`,
 * so `ask` takes about as long as one replay. The timeout is twice the duration of `ask`, plus RESTART_MILLIS.
 */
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

/**
 * Takes snapshots until one was made by the new code. A worker that starts from that snapshot no longer needs the old
 * code.
 */
async function snapshotOf(code: OfferedCode, contacts: Contacts, heartbeatMillis: number): Promise<Snapshot> {
  let reason = 'all snapshots were started before the code upgrade';
  for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
    try {
      const snapshot = await takeSnapshot(contacts);
      if (snapshot.code?.hash === code.hash) return snapshot;
    } catch (error) {
      reason = error instanceof Error ? error.message : String(error);
    }
    await pause(heartbeatMillis); // lets the next heartbeat tell the scribes that the code upgrade is committed
  }
  const message = `${code.file} is now running, but no new snapshot was stored: ${reason}; run \`snapshot take\``;
  throw new ScriptoriumError('SNAPSHOT_REFUSED', message, { outcome: 'executed' });
}

/** Sends one step of a code upgrade to the worker at `address`. Returns the dry run's result, if the reply has one. */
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
  return await withConnection(address, access, async (worker) => {
    const answer = await worker
      .request((request) => encodeRequest({ kind: 'codeUpgrade', request, step, code, ...optional }))
      .catch((cause: unknown) => {
        if (step !== 'try' || !isScriptoriumError(cause) || cause.code !== 'CONNECTION_LOST') throw cause;
        const message =
          `lost the connection to the worker at ${address} during the dry run of ${code.file}; ` +
          'nothing has changed, so try again';
        throw new ScriptoriumError(cause.code, message, { outcome: 'not-executed', cause });
      });
    if (answer.kind !== 'failure') return answer.kind === 'codeUpgraded' ? answer.dryRunResult : undefined;
    const { outcome, message } = answer;
    throw new ScriptoriumError(answer.code, `the worker at ${address}: ${message}`, {
      outcome: step === 'try' ? 'not-executed' : outcome, // a dry run has no effect
    });
  });
}
