/** A scribe's driver on a log store that answers as the test says. */
import assert from 'node:assert/strict';
import { beforeEach, describe, test } from 'node:test';
import { ScriptoriumError } from '../../../src/base/errors.ts';
import type { Persist, ReadLog } from '../../../src/core/effects.ts';
import type { Message, PeerKey } from '../../../src/core/messages.ts';
import type { Batch } from '../../../src/core/types.ts';
import { ScribeDriver } from '../../../src/node/scribe/driver.ts';
import type { IndexRange, LogStore } from '../../../src/node/scribe/log-store.ts';
import { appendOf, at, batch, configuration } from '../../core/worker/bench.ts';
import { ManualClock } from '../../harness/manual-clock.ts';

const LEADER: PeerKey = 'worker:v1';
const OTHER: PeerKey = 'scribe:b';

class Store implements LogStore {
  tickets = 0;
  lost: IndexRange[] = [];
  /** What the next call throws, if anything. */
  refusal: ScriptoriumError | null = null;

  write(_persist: Persist): number {
    return this.#take();
  }
  repair(_batch: Batch): number {
    return this.#take();
  }
  read(_request: ReadLog, done: (batches: readonly Batch[]) => void): void {
    done([]);
  }
  damage(): readonly IndexRange[] {
    return this.lost;
  }
  admits(): boolean {
    return true;
  }
  stats(): { readonly noSpace: boolean } {
    return { noSpace: false };
  }

  #take(): number {
    if (this.refusal !== null) throw this.refusal;
    return ++this.tickets;
  }
}

describe('a driven scribe with entries 1 to 4 of term 1', () => {
  let store: Store;
  let driver: ScribeDriver;
  let sent: { readonly to: PeerKey; readonly message: Message }[];
  let failure: unknown;
  const receive = (from: PeerKey, message: Message): void => driver.step({ kind: 'message', from, message });
  const acknowledged = (): number[] =>
    sent.flatMap(({ message }) => (message.kind === 'appendReply' ? message.durable.index : []));
  const append = (...batches: Batch[]): void =>
    receive(LEADER, appendOf(1, at(4, 1), { batches, commit: 4, round: 1, echo: true }));
  /** Another scribe answers the request for a damaged batch with this copy. */
  const offer = (copy: Batch): void => {
    const read = sent.findLast(({ message }) => message.kind === 'read')?.message;
    assert.ok(read?.kind === 'read');
    const { request } = read;
    const none = at(0, 0);
    receive(OTHER, { kind: 'readReply', request, outcome: 'entries', batches: [copy], hint: none, commit: none });
  };

  beforeEach(() => {
    store = new Store();
    sent = [];
    failure = null;
    driver = new ScribeDriver({
      store,
      start: {
        scribeId: 'a',
        storageUuid: 'a',
        hardState: { term: 1, votedFor: null },
        snapshot: null,
        logStart: at(0, 0),
        tail: at(4, 1),
        termRuns: [{ term: 1, firstIndex: 1 }],
        commit: at(2, 1),
        configurations: [{ id: at(1, 1), configuration }],
      },
      timing: { electionTimeoutMinMillis: 150, maxLeaseMillis: 0, presumedLeaseMillis: 0 },
      clock: new ManualClock(),
      send: (to, message) => sent.push({ to, message }) > 0,
      want: () => undefined,
      failed: (error) => {
        failure = error;
      },
      repaired: () => undefined,
    });
    const identity = { workerId: 'v', incarnation: 'v1', address: 'v:1' };
    driver.step({ kind: 'linkUp', from: LEADER, peer: { role: 'worker', identity } });
    driver.step({ kind: 'linkUp', from: OTHER, peer: { role: 'scribe', storageUuid: 'b', scribeId: 'b' } });
  });

  test('R3: entries are acknowledged when the store has said that they are durable, not when it took them', () => {
    append(batch(5, 1));
    assert.ok(!acknowledged().includes(5));
    driver.durable(store.tickets, 1);
    assert.equal(acknowledged().at(-1), 5);
  });

  test('R30: a scribe whose store fails says nothing any more', () => {
    store.refusal = new ScriptoriumError('JOURNAL_FAILED', 'an fsync failed');
    append(batch(5, 1));
    assert.equal(failure, store.refusal);
    assert.ok(driver.stopped);
    const before = sent.length;
    append();
    assert.equal(sent.length, before);
  });

  test('R29: a damaged batch is repaired when its copy is durable', () => {
    store.lost = [{ from: 3, to: 3 }];
    driver.damaged();
    offer(batch(3, 1));
    assert.deepEqual(driver.core.damaged, [{ from: 3, to: 3 }]);
    store.lost = [];
    driver.durable(store.tickets, 1);
    assert.deepEqual(driver.core.damaged, []);
  });

  test('R29: a batch that the journal has healed itself, by moving it, is damaged no more', () => {
    store.lost = [{ from: 3, to: 3 }];
    driver.damaged();
    store.lost = [];
    store.refusal = new ScriptoriumError('BAD_OPTION', 'index 3 is not damaged');
    offer(batch(3, 1));
    assert.deepEqual(driver.core.damaged, []);
    assert.equal(failure, null);
  });
});
