/**
 * Tests `CommitBarrier`, which holds back the replies of Redis until their effects are committed. A simulated server
 * and a simulated log take their steps in random order.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as settled } from 'node:timers/promises';
import { MAX_ENTRY_BYTES } from '../../../../src/core/limits.ts';
import { ManualClock } from '../../../../test/harness/manual-clock.ts';
import { fc } from '../../../../test/harness/property.ts';
import { CommitBarrier } from '../../src/commit-barrier.ts';
import { ReplicationJoiner } from '../../src/replication/entries.ts';

const START = 1000;

/** The simulated server and log. It tracks what is committed, and checks each released reply against that. */
class World {
  readonly clock = new ManualClock();
  readonly barrier: CommitBarrier;
  readonly executed: Buffer[] = [];
  readonly committed: Uint8Array[] = [];
  replies = 0;
  released = 0;
  marks = 0;
  hasSpace = true;
  #inTransit = Buffer.alloc(0);
  #moment = 0;
  /** The latest moment at which the worker is known to have led. */
  #ledAt = -1;
  #questions: (() => void)[] = [];
  #answers: (() => void)[] = [];
  #confirmations: (() => void)[] = [];
  readonly #appended: { readonly entry: Uint8Array; readonly moment: number }[] = [];
  readonly #joiner = new ReplicationJoiner();

  constructor() {
    this.barrier = new CommitBarrier({
      clock: this.clock,
      offset: START,
      firstEntry: Uint8Array.of(1),
      askOffset: () => this.#askOffset(),
      append: (entry) => this.hasSpace && this.#appended.push({ entry, moment: this.#moment++ }) > 0,
      appendStateHash: () => assert.fail('no mark here has a state hash'),
      confirm: () =>
        new Promise((resolve) => {
          const moment = this.#moment++;
          this.#confirmations.push(() => {
            this.#ledAt = Math.max(this.#ledAt, moment);
            resolve();
          });
        }),
      committed: (offset) => assert.equal(offset, endOf(this.committed), 'the server is told what is committed'),
      dropped: () => assert.fail('nothing is dropped'),
      failed: (error) => assert.fail(String(error)),
    });
  }

  /** The server executes a command with `bytes` bytes of effects. The reply arrives before the effects. */
  command(bytes: number): void {
    const effects = Buffer.alloc(bytes, `${this.replies} `);
    this.executed.push(effects);
    this.#inTransit = Buffer.concat([this.#inTransit, effects]);
    const number = this.replies++;
    const shows = endOf(this.executed);
    const came = this.#moment++;
    this.barrier.after(() => {
      assert.ok(endOf(this.committed) >= shows, 'a reply shows only what is committed');
      assert.ok(this.#ledAt > came, 'the worker has led after the reply came');
      assert.equal(number, this.released++, 'replies keep their order');
    });
  }

  mark(): void {
    if (this.marks > 0) return;
    this.marks++;
    let offset = 0;
    this.barrier.mark({
      make: async () => {
        offset = await this.#askOffset();
        return { offset };
      },
      reached: () => {
        assert.equal(endOf(this.committed), offset, 'a copy has exactly the effects that are committed');
        assert.ok(this.#joiner.isWhole);
        this.marks--;
      },
    });
  }

  deliver(bytes: number): void {
    const delivered = this.#inTransit.subarray(0, bytes);
    this.#inTransit = this.#inTransit.subarray(bytes);
    if (delivered.length > 0) this.barrier.receive(delivered);
  }

  question(): void {
    this.#questions.shift()?.();
  }

  answer(): void {
    this.#answers.shift()?.();
  }

  confirm(): void {
    this.#confirmations.pop()?.();
  }

  commit(): void {
    const { entry, moment } = this.#appended.shift() ?? {};
    if (entry === undefined || moment === undefined) return;
    this.#ledAt = Math.max(this.#ledAt, moment);
    if (entry[0] !== 1) this.committed.push(...this.#joiner.add(entry));
    this.barrier.entryCommitted();
  }

  #askOffset(): Promise<number> {
    return new Promise((resolve) => {
      this.#questions.push(() => {
        const offset = endOf(this.executed);
        this.#answers.push(() => resolve(offset));
      });
    });
  }
}

const endOf = (effects: readonly Uint8Array[]): number => effects.reduce((end, { length }) => end + length, START);

const STEPS: readonly ((world: World, size: number) => void)[] = [
  (world) => world.command(0),
  (world, size) => world.command(size),
  (world, size) => world.command(size > 48 ? MAX_ENTRY_BYTES + size : size),
  (world, size) => world.deliver(size),
  (world) => world.deliver(Number.POSITIVE_INFINITY),
  (world) => world.question(),
  (world) => world.answer(),
  (world) => world.confirm(),
  (world) => world.commit(),
  (world) => world.clock.advance(2),
  (world) => world.mark(),
  (world, size) => {
    world.hasSpace = size > 15;
  },
];

/** The steps that, when repeated, finish all pending work. */
const PROGRESS = STEPS.slice(4, 10);

test('R11, R19: every reply is released, but only after the effects that it shows are committed', async () => {
  const step = fc.tuple(fc.nat(STEPS.length - 1), fc.integer({ min: 1, max: 50 }));
  const property = fc.asyncProperty(fc.array(step, { maxLength: 150, size: 'max' }), async (steps) => {
    const world = new World();
    for (const [kind, size] of steps) {
      STEPS[kind]!(world, size);
      await settled();
    }
    world.hasSpace = true;
    for (let turn = 0; turn < 100 && (world.released < world.replies || world.marks > 0); turn++) {
      for (const progress of PROGRESS) {
        progress(world, 0);
        await settled();
      }
    }
    assert.deepEqual([world.released, world.marks], [world.replies, 0]);
    assert.ok(
      Buffer.concat(world.committed).equals(Buffer.concat(world.executed)),
      'the log has all effects, in order',
    );
  });
  await fc.assert(property, { numRuns: 300 });
});

test('a barrier that has ended releases no reply', async () => {
  const world = new World();
  world.command(10);
  for (const progress of [...PROGRESS, ...PROGRESS].slice(0, 9)) {
    progress(world, 0);
    await settled();
  }
  world.barrier.end();
  world.commit();
  assert.deepEqual([endOf(world.committed), world.released], [START + 10, 0]);
});
