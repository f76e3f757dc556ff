/**
 * Has the scribes of a temporary cluster drop their log, by giving them a snapshot without any content. A real snapshot applies
 * the log a second time, which takes longer than writing it. The state can never be rebuilt afterwards, so no real snapshot
 * can follow.
 */
import { createHash } from 'node:crypto';
import { ScriptoriumError } from '../../errors.ts';
import { SnapshotUpload } from '../../rpc/snapshots.ts';
import { ANYBODY, connectTo } from '../../rpc/status-queries.ts';
import type { Snapshot } from '../../wire/snapshot.ts';
import type { WorkerNode } from '../../worker/node.ts';

const NO_CONTENT = { blocks: 0, bytes: 0, digest: createHash('sha256').digest('hex') };

export class LogDropper {
  readonly #worker: WorkerNode;
  /** A real snapshot, from which later ones take the configuration and the name of the state machine. */
  #first: Snapshot | null = null;

  /** `worker`: the only one of its cluster. */
  constructor(worker: WorkerNode) {
    this.#worker = worker;
  }

  /**
   * Does nothing while commands are in flight. Rejects with NO_LEADER if the worker cannot serve, and with the error of a scribe
   * that cannot store the snapshot. The first call takes a real one, and rejects like `WorkerNode.takeSnapshot`.
   */
  async drop(): Promise<void> {
    if (this.#first === null) {
      this.#first = await this.#worker.takeSnapshot();
      return;
    }
    const { notReady, role, term, tailIndex, appliedIndex, configuration } = this.#worker.status();
    if (notReady !== null) throw new ScriptoriumError('NO_LEADER', notReady);
    // The last entry in a leader's log has its term. The term of an earlier one is not known here.
    if (role !== 'leader' || appliedIndex !== tailIndex) return;
    const snapshot = { ...this.#first, ...NO_CONTENT, id: { index: tailIndex, term } };
    await Promise.all(configuration.scribes.map(({ address }) => storeOn(address, snapshot)));
  }
}

async function storeOn(scribe: string, snapshot: Snapshot): Promise<void> {
  const connection = await connectTo(scribe, ANYBODY);
  try {
    await new SnapshotUpload(connection).complete(snapshot);
  } finally {
    connection.close();
  }
}
