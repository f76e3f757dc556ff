/**
 * Tests the protocol by which blank scribes form a cluster, under random schedules. Every query, answer and write is a
 * separate step, and crashes and wiped volumes come between the steps. Further tests plant a bug in one rule each, to
 * show that the simulation finds that bug.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  type Answer,
  answerOf,
  type Blank,
  clusterAmong,
  nextStep,
  type Peer,
  whyNotFirstLeader,
} from '../../../src/ops/bootstrap/forming.ts';
import { ownPeer, peersAt } from '../../../src/ops/bootstrap/peers.ts';

const SCHEDULES = 2000;
const EVENTS = 200;

interface Rules {
  readonly nextStep: typeof nextStep;
  readonly whyNotFirstLeader: typeof whyNotFirstLeader;
}

interface Volume {
  blank: Blank;
  journal: { readonly clusterId: string; readonly isFounder: boolean } | null;
}

interface Pod {
  readonly peer: Peer;
  volume: Volume;
  /** The scribe's process, as a generator that yields between steps. Null while the pod is down. */
  process: Iterator<void> | null;
}

/** Simulates one schedule for some scribes and one worker. `run` throws if the scribes split or get stuck. */
class World {
  readonly #rules: Rules;
  readonly #pods: Pod[];
  readonly #worker = this.#work();
  #seed: number;
  #volumes = 0;
  #wipes = 0;
  /** The clusters that a worker may have led. */
  readonly #led = new Set<string>();

  constructor(rules: Rules, seed: number) {
    this.#rules = rules;
    this.#seed = Math.imul(seed + 1, 0x9e3779b1);
    const addresses = Array.from({ length: [1, 2, 3, 3, 3, 5][this.#below(6)]! }, (_, number) => `s-${number}.s:1`);
    this.#pods = peersAt(addresses).map((peer) => ({ peer, volume: this.#newVolume(), process: null }));
  }

  run(): void {
    const faultsIn = 5 + this.#below(60);
    for (let event = 0; event < EVENTS; ) {
      const pod = this.#pods[this.#below(this.#pods.length + 1)];
      // Bursts let one process get far ahead of another that is in the middle of a round.
      for (let burst = 1 + this.#below(8); burst > 0; burst--, event++)
        if (pod === undefined) this.#worker.next();
        else if (this.#below(faultsIn) === 0) this.#fail(pod);
        else this.#step(pod);
    }
    for (let turn = 0; turn < 40; turn++) for (const pod of this.#pods) this.#step(pod);
    const journals = this.#pods.map(({ volume }) => volume.journal);
    assert.ok(!journals.includes(null), 'stuck: a scribe stays blank');
    const founders = journals.filter((journal) => journal?.isFounder).length;
    assert.ok(founders >= journals.length - this.#wipes, 'stuck: a scribe that was not wiped has no vote');
  }

  #below(bound: number): number {
    this.#seed = (Math.imul(this.#seed, 1664525) + 1013904223) >>> 0;
    return Math.floor((this.#seed / 2 ** 32) * bound);
  }

  #newVolume(): Volume {
    const storageUuid = String(++this.#volumes).padStart(32, '0');
    return { blank: { storageUuid, sinceMillis: this.#volumes, bootstrapPromises: [] }, journal: null };
  }

  #fail(pod: Pod): void {
    pod.process = null;
    if (this.#below(3) === 0) return;
    pod.volume = this.#newVolume();
    this.#wipes++;
  }

  #step(pod: Pod): void {
    pod.process ??= this.#form(pod);
    pod.process.next();
  }

  *#ask(): Generator<void, Answer[]> {
    const answers: Answer[] = [];
    for (const open = [...this.#pods]; open.length > 0; ) {
      const { peer, volume, process } = open.splice(this.#below(open.length), 1)[0]!;
      if (process === null) answers.push({ ...peer, kind: 'silent', why: 'down' });
      else if (volume.journal === null) answers.push(answerOf(peer, volume.blank));
      else answers.push({ ...peer, kind: 'formatted', clusterId: volume.journal.clusterId });
      yield;
    }
    return answers;
  }

  *#form({ volume }: Pod): Generator<void> {
    while (volume.journal === null) {
      const step = this.#rules.nextStep(volume.blank, yield* this.#ask());
      if (step.kind === 'promise')
        volume.blank = { ...volume.blank, bootstrapPromises: [...volume.blank.bootstrapPromises, step.cluster] };
      if (step.kind === 'join') volume.journal = { clusterId: step.clusterId, isFounder: false };
      if (step.kind === 'found') {
        assert.ok(step.cluster.scribes.some(({ storageUuid }) => storageUuid === volume.blank.storageUuid));
        volume.journal = { clusterId: step.cluster.clusterId, isFounder: true };
      }
      const clusters = new Set(this.#pods.flatMap((pod) => pod.volume.journal?.clusterId ?? []));
      assert.ok(clusters.size <= 1, 'two clusters');
      if (step.kind === 'found') this.#checkForgotten(step.cluster.clusterId, volume);
    }
  }

  /** Checks that a volume does not found a new cluster if it is a member of a cluster that has had a leader. */
  #checkForgotten(clusterId: string, { blank }: Volume): void {
    const forgotten = blank.bootstrapPromises.some(
      (promised) => promised.clusterId !== clusterId && this.#led.has(promised.clusterId),
    );
    assert.ok(!forgotten, 'formed anew while a member remains');
  }

  *#work(): Generator<void> {
    for (;;) {
      const answers = yield* this.#ask();
      const clusterId = clusterAmong(answers);
      if (typeof clusterId === 'string' && this.#rules.whyNotFirstLeader(answers) === null) this.#led.add(clusterId);
    }
  }
}

function explore(changed: Partial<Rules>): void {
  for (let seed = 0; seed < SCHEDULES; seed++) new World({ nextStep, whyNotFirstLeader, ...changed }, seed).run();
}

test('scribes always form exactly one cluster, whenever they crash or are wiped', () => explore({}));

test('the simulation catches a scribe that formats after one round of answers', () => {
  const hasty: typeof nextStep = (blank, answers) => {
    const step = nextStep(blank, answers);
    return step.kind === 'wait' && answers.every(({ kind }) => kind === 'blank')
      ? { kind: 'found', cluster: blank.bootstrapPromises.at(-1)! }
      : step;
  };
  assert.throws(() => explore({ nextStep: hasty }), /two clusters|has no vote/);
});

test('the simulation catches a scribe that ignores silent peers', () => {
  const heard = (answers: readonly Answer[]) => answers.filter(({ kind }) => kind !== 'silent');
  assert.throws(
    () => explore({ nextStep: (blank, answers) => nextStep(blank, heard(answers)) }),
    /two clusters|has no vote/,
  );
});

test('the simulation catches a scribe that forgets its older promises', () => {
  const forgetful: typeof nextStep = (blank, answers) =>
    nextStep({ ...blank, bootstrapPromises: blank.bootstrapPromises.slice(-1) }, answers);
  assert.throws(() => explore({ nextStep: forgetful }), /has no vote/);
});

test('the simulation catches a worker that leads before all scribes are formatted', () => {
  assert.throws(() => explore({ whyNotFirstLeader: () => null }), /formed anew/);
});

test('a scribe finds itself among the peers by its address or host name', () => {
  const peers = peersAt(['s-0.s:7101', '10.0.0.1:7101']);
  assert.equal(ownPeer(peers, undefined, 's-0.s.default')?.scribeId, 's-0');
  assert.equal(ownPeer(peers, '10.0.0.1:7101', 's-0')?.scribeId, '10.0.0.1-7101');
  assert.equal(ownPeer(peers, undefined, 'laptop'), undefined);
});

test('peers get distinct ids from their addresses', () => {
  assert.deepEqual(
    peersAt(['a.x:1', 'a.y:1', 'b.x:1', 'localhost:1', '[::1]:2']).map(({ scribeId }) => scribeId),
    ['a.x-1', 'a.y-1', 'b', 'localhost-1', '__1-2'],
  );
});

test('blank scribes with the same id promise nothing, and say why', () => {
  const blankOf = (digit: string): Blank => ({ storageUuid: digit.repeat(32), sinceMillis: 0, bootstrapPromises: [] });
  const answers = ['1', '2'].map((digit) => answerOf({ scribeId: 'a', address: `h:${digit}` }, blankOf(digit)));
  const why = 'each scribe needs an id of its own: h:1 is a, h:2 is a';
  assert.deepEqual(nextStep(blankOf('1'), answers), { kind: 'wait', why });
});
