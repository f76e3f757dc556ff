/**
 * Implements `scriptorium replay`, which applies a cluster's log to a state machine outside the cluster. The state
 * machine runs in its own thread, as on a worker. A replay before a deploy shows whether the new code accepts the old
 * commands, and whether it gives the same results as the old code.
 */

import { ScriptoriumError } from '../../../base/errors.ts';
import { type Index, isNamingCommand, lastIndex } from '../../../core/types.ts';
import { MachineHost, type MachineOptions } from '../../../node/machine/host.ts';
import { machineBatch } from '../../../node/machine/tasks.ts';
import { type CommandResult, decodeResults } from '../../../wire/results.ts';
import { codeOfThrown, decodeThrown } from '../../../wire/thrown-error.ts';
import type { History } from './history.ts';

export interface Replay {
  /** The index of the snapshot from which the state machines were restored; 0 if they began with the first entry. */
  readonly restoredIndex: number;
  readonly entries: number;
  readonly commands: number;
  /** How many commands failed, because the state machine threw, or because it no longer knew the client's session. */
  readonly thrown: number;
  readonly firstThrown: { readonly index: number; readonly error: string } | null;
  /** The first command for which the two state machines' results differ. Null if none does, or if only one ran. */
  readonly firstDifference: { readonly index: number; readonly before: string; readonly now: string } | null;
}

/**
 * Replays `history` on `machine`. If a second state machine `against` is given, usually the old code, replays the
 * history on both and compares their results.
 *
 * Rejects with STATE_MACHINE_FAILED if a state machine crashes or cannot read the snapshot. Rejects with
 * SNAPSHOT_REFUSED in two cases:
 * - The history contains a code upgrade.
 * - The history starts with a snapshot, but a state machine has no `restore` method.
 */
export async function replay(
  history: History,
  machine: MachineOptions,
  against: MachineOptions | null,
): Promise<Replay> {
  const hosts: MachineHost[] = [];
  const restoredIndex = history.start?.snapshot.id.index ?? 0;
  const found = { restoredIndex, entries: 0, commands: 0, thrown: 0, firstThrown: null, firstDifference: null } as {
    -readonly [field in keyof Replay]: Replay[field];
  };
  try {
    for (const options of against === null ? [machine] : [machine, against])
      hosts.push(await MachineHost.start(options));
    await Promise.all(hosts.map((host) => restore(host, history)));
    const skipped = await skippedIn(history);
    for await (const batch of history.batches()) {
      const toSkip = skipped.filter((index) => batch.firstIndex <= index && index <= lastIndex(batch));
      if (batch.codeUpgrade !== undefined && !isNamingCommand(batch.codeUpgrade) && toSkip.length === 0)
        throw codeChangedAt(batch.firstIndex);
      if (batch.codeUpgrade !== undefined && isNamingCommand(batch.codeUpgrade) && found.commands === 0)
        for (const host of hosts) host.announceCode(batch.codeUpgrade.to);
      const task = machineBatch(batch, true, toSkip.length > 0 ? toSkip : undefined);
      const answers = await Promise.all(hosts.map((host) => host.apply([task])));
      found.entries += batch.count;
      if (batch.kind !== 'command') continue;
      const [results = [], before = null] = answers.map(([section]) =>
        decodeResults(section as Uint8Array, batch.count),
      );
      found.commands += batch.count;
      for (const [position, result] of results.entries()) {
        const index = batch.firstIndex + position;
        if (result.failed) {
          found.thrown++;
          found.firstThrown ??= { index, error: textOf(result) };
        }
        const other = before?.[position];
        if (other === undefined || isSame(result, other)) continue;
        found.firstDifference ??= { index, before: textOf(other), now: textOf(result) };
      }
    }
  } finally {
    for (const host of hosts) await host.stop();
  }
  return found;
}

/**
 * Returns the indexes of the entries that an operator has ordered the workers to skip. This takes a separate pass over
 * the log, because a skip order comes later in the log than the entry that it names.
 */
async function skippedIn(history: History): Promise<readonly Index[]> {
  const skipped: Index[] = [];
  for await (const batch of history.batches()) if (batch.skipped !== undefined) skipped.push(batch.skipped);
  return skipped;
}

async function restore(host: MachineHost, { start }: History): Promise<void> {
  if (start === null) return;
  const { index } = start.snapshot.id;
  if (host.canSnapshot) return await host.restore(index, start.blocks());
  const message = `the log begins with a snapshot at entry ${index}, but the state machine has no \`restore\` method`;
  throw new ScriptoriumError('SNAPSHOT_REFUSED', message);
}

const codeChangedAt = (index: Index): ScriptoriumError =>
  new ScriptoriumError(
    'SNAPSHOT_REFUSED',
    `entry ${index} replaced the state machine; run \`snapshot take --compact\`, so that the log begins after it`,
  );

const isSame = (one: CommandResult, other: CommandResult): boolean =>
  one.failed === other.failed && Buffer.compare(one.bytes, other.bytes) === 0;

const MAX_TEXT_BYTES = 200;

function textOf({ failed, bytes }: CommandResult): string {
  if (!failed) return Buffer.from(bytes).toString('utf8', 0, MAX_TEXT_BYTES);
  const { message, cause } = decodeThrown(bytes);
  const code = codeOfThrown(cause);
  return `error: ${code === undefined ? '' : `${code}: `}${message.slice(0, MAX_TEXT_BYTES)}`;
}
