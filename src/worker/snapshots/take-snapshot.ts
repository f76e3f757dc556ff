/** Works on a second copy of the state: stores a snapshot of it on the scribes, or tries other code on it. */
import { createHash } from 'node:crypto';
import { systemClock } from '../../base/clock.ts';
import type { SnapshotBase } from '../../core/types.ts';
import { ScriptoriumError } from '../../errors.ts';
import type { MachineHostOptions } from '../../machine/host.ts';
import type { Access } from '../../net/security.ts';
import type { Connection } from '../../rpc/connection.ts';
import { describeSnapshot, SnapshotUpload } from '../../rpc/snapshots.ts';
import { connectTo } from '../../rpc/status-queries.ts';
import type { Snapshot } from '../../wire/snapshot.ts';
import type { EngineHost, StateCopy } from '../apply/engine.ts';
import type { PoisonEntries } from '../apply/poison-entries.ts';
import { type Demand, DutyCycle } from './duty-cycle.ts';
import { Shadow } from './shadow.ts';

export interface SnapshotRequest {
  readonly access: Access;
  /** Addresses of the scribes that get the snapshot, as `host:port`. */
  readonly scribes: readonly string[];
  readonly machine: MachineHostOptions;
  readonly poison: PoisonEntries;
  /** Name of the state machine in `status`. */
  readonly machineName: string;
  /** Tells when to make room for other work. */
  readonly demand: Demand;
}

/**
 * Resolves when at least one scribe has stored the snapshot durably. The others get it later. Aborting `signal` ends the
 * attempt. Rejects with SNAPSHOT_REFUSED if the state machine has no `snapshot`, with UNREACHABLE if no scribe answers, and
 * with the last scribe's error if none could store it.
 */
export function takeSnapshot(request: SnapshotRequest, signal: AbortSignal): Promise<Snapshot> {
  return withShadow(request, signal, async (shadow, scribes, newest) => {
    if (newest !== null && newest.id.index === shadow.base?.id.index) return newest; // nothing has happened since
    const { base, loggedCode: code } = shadow;
    if (base === null) throw new ScriptoriumError('SNAPSHOT_REFUSED', 'the log is empty');
    const described = { ...base, machine: code?.file ?? request.machineName, code };
    return await store(scribes, described, shadow.blocks(), () => shadow.checkSkipped());
  });
}

/** Like `takeSnapshot`, for a worker whose engine makes the copy of its state. */
export async function takeEngineSnapshot(
  engine: EngineHost,
  request: Pick<SnapshotRequest, 'access' | 'scribes'>,
  signal: AbortSignal,
): Promise<Snapshot> {
  const copy = await copyUnlessAborted(engine, signal);
  let scribes: readonly Connection[] = [];
  const end = (): void => {
    copy.close();
    for (const scribe of scribes) scribe.close();
  };
  signal.addEventListener('abort', end);
  try {
    scribes = await connectToAll(request);
    signal.throwIfAborted();
    const stored = await Promise.all(scribes.map((scribe) => describeSnapshot(scribe).catch(() => null)));
    const covering = stored.find((snapshot) => snapshot !== null && snapshot.id.index >= copy.base.id.index);
    return covering ?? (await store(scribes, { ...copy.base, machine: engine.machineName, code: null }, copy.blocks()));
  } finally {
    signal.removeEventListener('abort', end);
    end();
  }
}

/** A leader's copy waits for a commit, which may never come. */
function copyUnlessAborted(engine: EngineHost, signal: AbortSignal): Promise<StateCopy> {
  return new Promise((resolve, reject) => {
    const abort = (): void => reject(signal.reason);
    signal.addEventListener('abort', abort);
    engine
      .copy()
      .then((copy) => (signal.aborted ? copy.close() : resolve(copy)), reject)
      .finally(() => signal.removeEventListener('abort', abort));
  });
}

/** Brings a second copy of the state machine up to date, and then calls `use` with it. */
export async function withShadow<T>(
  request: SnapshotRequest,
  signal: AbortSignal,
  use: (shadow: Shadow, scribes: readonly Connection[], newest: Snapshot | null) => Promise<T>,
): Promise<T> {
  const scribes = await connectToAll(request);
  let shadow: Shadow | null = null;
  const end = (): void => {
    void shadow?.stop();
    for (const scribe of scribes) scribe.close();
  };
  signal.addEventListener('abort', end);
  try {
    shadow = await Shadow.start(request.machine, request.poison, new DutyCycle(systemClock, request.demand));
    signal.throwIfAborted();
    if (!shadow.canSnapshot) {
      const message = `${request.machineName} has no \`snapshot\` and \`restore\`, so its state can only be built from the whole log`;
      throw new ScriptoriumError('SNAPSHOT_REFUSED', message);
    }
    const newest = await shadow.restore(scribes);
    await shadow.catchUp(request.access, request.scribes);
    return await use(shadow, scribes, newest);
  } finally {
    signal.removeEventListener('abort', end);
    await shadow?.stop();
    for (const scribe of scribes) scribe.close();
  }
}

async function connectToAll({
  access,
  scribes,
}: Pick<SnapshotRequest, 'access' | 'scribes'>): Promise<readonly Connection[]> {
  const attempts = await Promise.allSettled(scribes.map((address) => connectTo(address, access)));
  const connected = attempts.flatMap((attempt) => (attempt.status === 'fulfilled' ? [attempt.value] : []));
  if (connected.length > 0) return connected;
  throw new ScriptoriumError('UNREACHABLE', `no scribe answers at ${scribes.join(', ')}`);
}

/** Sends each block to all scribes at once. A scribe that refuses one gets no more. `check` may throw before the end. */
async function store(
  scribes: readonly Connection[],
  described: SnapshotBase & Pick<Snapshot, 'machine' | 'code'>,
  content: AsyncIterable<Uint8Array>,
  check = (): void => {},
): Promise<Snapshot> {
  let uploads = scribes.map((scribe) => new SnapshotUpload(scribe));
  let failure: unknown = null;
  const onAll = async (act: (upload: SnapshotUpload) => Promise<void>): Promise<void> => {
    const outcomes = await Promise.allSettled(uploads.map(act));
    for (const outcome of outcomes) if (outcome.status === 'rejected') failure = outcome.reason;
    uploads = uploads.filter((_, position) => outcomes[position]?.status === 'fulfilled');
    if (uploads.length === 0) throw failure;
  };
  const hash = createHash('sha256');
  let blocks = 0;
  let bytes = 0;
  for await (const block of content) {
    hash.update(block);
    blocks += 1;
    bytes += block.length;
    await onAll((upload) => upload.block(block));
  }
  const snapshot = { ...described, blocks, bytes, digest: hash.digest('hex') };
  check();
  await onAll((upload) => upload.complete(snapshot));
  return snapshot;
}
