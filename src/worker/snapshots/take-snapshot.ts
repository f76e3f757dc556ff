/** Works on a second copy of the state: stores a snapshot of it on the scribes, or tries other code on it. */
import { systemClock } from '../../base/clock.ts';
import { ScriptoriumError } from '../../errors.ts';
import type { MachineHostOptions } from '../../machine/host.ts';
import type { Access } from '../../net/security.ts';
import { type Described, listSnapshots, markProven, storeSnapshot } from '../../rpc/snapshots.ts';
import type { Retention } from '../../wire/objects.ts';
import type { Snapshot } from '../../wire/snapshot.ts';
import type { EngineHost, StateCopy } from '../apply/engine.ts';
import type { PoisonEntries } from '../apply/poison-entries.ts';
import { type Demand, DutyCycle } from './duty-cycle.ts';
import { Shadow } from './shadow.ts';

export interface SnapshotRequest {
  readonly access: Access;
  /** Addresses of the scribes that get the snapshot, as `host:port`. */
  readonly scribes: readonly string[];
  readonly quorum: number;
  readonly retention: Retention;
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
  return withShadow(request, signal, async (shadow, newest) => {
    if (newest !== null && newest.id.index === shadow.base?.id.index) return newest; // nothing has happened since
    const { base, loggedCode: code } = shadow;
    if (base === null) throw new ScriptoriumError('SNAPSHOT_REFUSED', 'the log is empty');
    const described = { ...base, machine: code?.file ?? request.machineName, code };
    return await store(request, signal, described, shadow.blocks(), () => shadow.checkSkipped());
  });
}

/** Like `takeSnapshot`, for a worker whose engine makes the copy of its state. */
export async function takeEngineSnapshot(engine: EngineHost, request: Storage, signal: AbortSignal): Promise<Snapshot> {
  const copy = await copyUnlessAborted(engine, signal);
  const end = (): void => copy.close();
  signal.addEventListener('abort', end);
  try {
    const [newest] = await listSnapshots(request.access, request.scribes, signal);
    const covering = newest?.isWhole && newest.snapshot.id.index >= copy.base.id.index ? newest.snapshot : null;
    return (
      covering ??
      (await store(request, signal, { ...copy.base, machine: engine.machineName, code: null }, copy.blocks()))
    );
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
  use: (shadow: Shadow, newest: Snapshot | null) => Promise<T>,
): Promise<T> {
  let shadow: Shadow | null = null;
  const end = (): void => void shadow?.stop();
  signal.addEventListener('abort', end);
  try {
    shadow = await Shadow.start(request.machine, request.poison, new DutyCycle(systemClock, request.demand));
    signal.throwIfAborted();
    if (!shadow.canSnapshot) {
      const message = `${request.machineName} has no \`snapshot\` and \`restore\`, so its state can only be built from the whole log`;
      throw new ScriptoriumError('SNAPSHOT_REFUSED', message);
    }
    const newest = await shadow.restore(request.access, request.scribes);
    await shadow.catchUp(request.access, request.scribes);
    return await use(shadow, newest);
  } finally {
    signal.removeEventListener('abort', end);
    await shadow?.stop();
  }
}

type Storage = Pick<SnapshotRequest, 'access' | 'scribes' | 'quorum' | 'retention'>;

async function store(
  { access, scribes, quorum, retention }: Storage,
  signal: AbortSignal,
  described: Described,
  blocks: AsyncIterable<Uint8Array>,
  check?: () => void,
): Promise<Snapshot> {
  const snapshot = await storeSnapshot(access, scribes, quorum, described, blocks, check, signal);
  await markProven(access, scribes, quorum, snapshot, retention, signal);
  return snapshot;
}
