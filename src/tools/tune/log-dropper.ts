/**
 * Has the scribes of a temporary cluster drop their log, by giving them a snapshot without any content and calling it
 * proven. A real snapshot applies the log a second time, which takes longer than writing it. The scribes can never rebuild
 * the state afterwards.
 */
import { ScriptoriumError } from '../../base/errors.ts';
import { markProven, storeSnapshot } from '../../net/rpc/snapshots.ts';
import { ANYBODY } from '../../net/rpc/status-queries.ts';
import type { WorkerNode } from '../../node/worker/node.ts';
import type { Snapshot } from '../../wire/snapshot.ts';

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
      this.#first = await this.#worker.takeSnapshot({ compact: true });
      return;
    }
    const { notReady, role, term, tailIndex, appliedIndex, configuration } = this.#worker.status();
    if (notReady !== null) throw new ScriptoriumError('NO_LEADER', notReady);
    // The last entry in a leader's log has its term. The term of an earlier one is not known here.
    if (role !== 'leader' || appliedIndex !== tailIndex) return;
    const scribes = configuration.scribes.map(({ address }) => address);
    const snapshot = await storeSnapshot(
      ANYBODY,
      scribes,
      scribes.length,
      { ...this.#first, id: { index: tailIndex, term } },
      [],
    );
    await markProven(ANYBODY, scribes, scribes.length, snapshot, { bytes: 0, millis: 0 });
  }
}
