/** Tests a worker's driver with a real state machine, on a manual clock. The tests play the scribes. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { nextChange } from '../../../src/base/changes.ts';
import { silentLogger } from '../../../src/base/log.ts';
import { LoggedClock } from '../../../src/base/logged-clock.ts';
import type { WorkerEvent } from '../../../src/core/effects.ts';
import { type Message, type PeerKey, scribeKey, workerKey } from '../../../src/core/messages.ts';
import { type EntryId, ORIGIN } from '../../../src/core/types.ts';
import type { MachineHost } from '../../../src/node/machine/host.ts';
import { PoisonEntries } from '../../../src/node/worker/apply/poison-entries.ts';
import { WorkerDriver } from '../../../src/node/worker/driver.ts';
import { WorkerMetrics } from '../../../src/node/worker/health/metrics.ts';
import { Members } from '../../../src/node/worker/members.ts';
import type { Settlement } from '../../../src/node/worker/proposals/proposals.ts';
import type { EntryWriter } from '../../../src/wire/batch/entries.ts';
import { appendOf, WORKER_OPTIONS } from '../../core/worker/bench.ts';
import { linksThrough } from '../../harness/links.ts';
import { ManualClock } from '../../harness/manual-clock.ts';
import { startHost } from '../machine/hosts.ts';

const RECORDER = new URL('../machine/machines/recorder.js', import.meta.url);
const NAMES = ['a', 'b', 'c'];
const TIMEOUT_MILLIS = { min: 150, max: 300 };
const BATCHES_IN_FLIGHT = 10;
const SMALL_BATCHES_IN_FLIGHT = 8;
const QUEUED_BYTES = 1 << 20;
const DEADLINE_MILLIS = 5_000;
/** A name is a hex digit. */
const uuidOf = (name: string): string => name.repeat(32);
const memberOf = (name: string) => ({ scribeId: name, storageUuid: uuidOf(name), address: `${name}:1` });
const configuration = { id: { index: 1, term: 1 }, configuration: { scribes: NAMES.map(memberOf) } };

/** A driver with links to three fake scribes. `settled` records the outcome of each proposal under its name. */
class Driven {
  readonly clock = new ManualClock();
  readonly settled = new Map<string, Settlement>();
  readonly poison = new PoisonEntries();
  readonly driver: WorkerDriver;
  readonly members: Members;
  readonly #sent: { readonly to: PeerKey; readonly message: Message }[] = [];

  constructor(host: MachineHost) {
    this.driver = new WorkerDriver({
      identity: { workerId: 'w', incarnation: 'w1', address: 'w:1' },
      configuration,
      snapshot: null,
      timing: {
        ...WORKER_OPTIONS,
        electionTimeoutMinMillis: TIMEOUT_MILLIS.min,
        electionTimeoutMaxMillis: TIMEOUT_MILLIS.max,
        clockDrift: 0.05,
        maxInflightMessages: 8,
        gatherMillis: 0,
        maxFedLearners: 4,
        quietLogBytes: 0,
      },
      proposals: {
        baseBatchBytes: 1 << 16,
        maxBatchBytes: 1 << 16,
        stages: 3,
        maxBatchesInFlight: BATCHES_IN_FLIGHT,
        maxQueuedBytes: QUEUED_BYTES,
      },
      host,
      metrics: new WorkerMetrics(this.clock),
      clock: this.clock,
      random: () => 0.5,
      loggedClock: new LoggedClock(this.clock),
      log: silentLogger,
      links: linksThrough((send) => this.#sent.push(send)),
      failed: (error) => assert.fail(String(error)),
      poison: this.poison,
      outdated: (index) => assert.fail(`the log up to ${index} was dropped`),
    });
    this.members = new Members(this.driver, {
      clock: this.clock,
      log: silentLogger,
      contacts: () => [],
      routes: { whereIs: () => null, leadsTo: () => null },
      want: () => undefined,
    });
    for (const name of NAMES) {
      const peer = { role: 'scribe', storageUuid: uuidOf(name), scribeId: name } as const;
      this.driver.step({ kind: 'linkUp', from: scribeKey(uuidOf(name)), peer });
    }
  }

  /** Has scribes a and b, whose logs are empty, elect the worker and commit the first entry of its term. */
  lead(): void {
    let round = -1;
    while (round < 0) {
      this.clock.advance(10);
      for (const { message } of this.#sent) if (message.kind === 'probe') round = message.round;
    }
    for (const name of ['a', 'b'])
      this.#hear(name, {
        kind: 'probeReply',
        round,
        term: 0,
        tail: ORIGIN,
        logStart: ORIGIN,
        commit: ORIGIN,
        configuration,
        leader: null,
        leaderLive: false,
        storage: 'ok',
      });
    for (const name of ['a', 'b'])
      this.#hear(name, { kind: 'voteReply', requestTerm: 1, term: 1, reason: 'granted', tail: ORIGIN });
    this.acknowledge({ index: 1, term: 1 });
    assert.equal(this.driver.core.role, 'leader');
  }

  /** Plays another worker that leads term 1 with an empty log, and transfers leadership to this worker. */
  offerLeadership(): void {
    const identity = { workerId: 'v', incarnation: 'v1', address: 'v:1' };
    const from = workerKey(identity.incarnation);
    const place = { term: 1, incarnation: identity.incarnation };
    this.driver.step({ kind: 'linkUp', from, peer: { role: 'worker', identity } });
    this.driver.step({ kind: 'message', from, message: appendOf(1, ORIGIN) });
    this.driver.step({ kind: 'message', from, message: { kind: 'takeOver', ...place, tail: ORIGIN } });
  }

  acknowledge(durable: EntryId): void {
    for (const name of ['a', 'b'])
      this.#hear(name, {
        kind: 'appendReply',
        term: 1,
        incarnation: 'w1',
        durable,
        conflict: null,
        round: 0,
        leaseMillis: 0,
        fsyncMicros: 0,
      });
  }

  /** Proposes `name` as a command. Resolves after the driver has had the chance to send a batch. */
  async propose(name: string): Promise<void> {
    this.queue(name);
    await new Promise((resolve) => setImmediate(resolve));
    this.clock.advance(0);
  }

  /** Proposes `name` as a command, and returns within the same turn of the event loop. */
  queue(name: string): void {
    const settle = (settlement: Settlement): void => {
      assert.ok(!this.settled.has(name), `${name} is settled twice`);
      this.settled.set(name, settlement);
    };
    const command = Buffer.from(name);
    const write = (writer: EntryWriter): void => writer.append(command);
    const bytes = 4 + command.length;
    this.driver.propose({ count: 1, bytes, evenIfFull: false, timeoutMillis: 1_000, write, settle });
  }

  #hear(name: string, message: Message): void {
    const event: WorkerEvent = { kind: 'message', from: scribeKey(uuidOf(name)), message };
    this.driver.step(event);
  }
}

test('P09: a leader that loses contact refuses its queued proposals in time, as not executed', async () => {
  const host = await startHost({ module: RECORDER, settings: { prefix: '#' } });
  const driven = new Driven(host);
  driven.lead();
  for (let batch = 1; batch <= SMALL_BATCHES_IN_FLIGHT; batch += 1) await driven.propose(`in flight ${batch}`);
  await driven.propose('waits');
  driven.clock.advance(2 * TIMEOUT_MILLIS.max);
  assert.equal(driven.driver.core.role, 'learner');
  const refused = driven.settled.get('waits');
  assert.ok(refused?.kind === 'failed', 'nothing was said');
  assert.equal(refused.error.outcome, 'not-executed');
  assert.deepEqual([...driven.settled.keys()], ['waits']);
  driven.driver.stop();
});

test('a leader with eight batches in flight sends only full batches, up to its limit', async () => {
  const host = await startHost({ module: RECORDER, settings: { prefix: '#' } });
  const driven = new Driven(host);
  driven.lead();
  const inFlightAfter = async (count: number, command: string): Promise<number> => {
    for (let proposed = 0; proposed < count; proposed += 1) await driven.propose(`${command} ${proposed}`);
    return driven.driver.batchesInFlight;
  };
  assert.equal(await inFlightAfter(12, 'small'), SMALL_BATCHES_IN_FLIGHT);
  assert.equal(await inFlightAfter(5, 'x'.repeat(1 << 16)), BATCHES_IN_FLIGHT);
  driven.driver.stop();
});

test('a leader sends a full batch at once, and lets a small batch wait for the end of the turn', async () => {
  const driven = new Driven(await startHost({ module: RECORDER }));
  driven.lead();
  driven.queue('x'.repeat(1 << 16));
  assert.equal(driven.driver.batchesInFlight, 1);
  driven.queue('small');
  assert.equal(driven.driver.batchesInFlight, 1);
  await driven.propose('joins the small one');
  assert.equal(driven.driver.batchesInFlight, 2);
  driven.driver.stop();
});

test('observers hear of a new role, but not of the steps of a write', async () => {
  const driven = new Driven(await startHost({ module: RECORDER }));
  const roles: string[] = [];
  driven.driver.observe({ stepped: () => roles.push(driven.driver.core.role) });
  driven.lead();
  assert.ok(roles.splice(0).includes('leader'));
  const stepped = driven.driver.nextStep();
  await driven.propose('a write');
  await stepped;
  driven.acknowledge({ index: 2, term: 1 });
  assert.deepEqual([driven.driver.core.commit, roles], [2, []]);
  driven.driver.stop();
});

test('R33: a worker that has stopped before a poison entry does not take over from a leader', async () => {
  const host = await startHost({ module: RECORDER, settings: { prefix: '#' } });
  for (const isStuck of [false, true]) {
    const driven = new Driven(host);
    if (isStuck) driven.poison.stopBefore(9, 'it dies');
    driven.offerLeadership();
    assert.equal(driven.driver.core.role, isStuck ? 'learner' : 'candidate');
    driven.driver.stop();
  }
});

test("a learner announces a leader's message only if it had no current leader", async () => {
  const { driver, clock } = new Driven(await startHost({ module: RECORDER, settings: { prefix: '#' } }));
  const from = workerKey('v1');
  driver.step({
    kind: 'linkUp',
    from,
    peer: { role: 'worker', identity: { workerId: 'v', incarnation: 'v1', address: 'v:1' } },
  });
  const isAnnounced = (): Promise<boolean> => {
    const changed = nextChange(1);
    driver.step({ kind: 'message', from, message: { ...appendOf(1, ORIGIN), leaderTimeoutMillis: 150 } });
    return changed;
  };
  await isAnnounced();
  assert.equal(await isAnnounced(), false);
  const later = clock.now() + 60_000;
  clock.now = () => later; // as after a stall: no timer has fired
  assert.equal(driver.clusterView.leader, null);
  assert.equal(await isAnnounced(), true);
  driver.stop();
});

test('N05: a worker refuses a query when the waiting queries together exceed the byte limit', async () => {
  const host = await startHost({ module: RECORDER, settings: { prefix: '#' } });
  const driven = new Driven(host);
  driven.lead();
  const half = Buffer.alloc(QUEUED_BYTES / 2);
  const read = (query: Uint8Array): Promise<Uint8Array> =>
    new Promise((resolve, reject) => driven.driver.read(query, DEADLINE_MILLIS, { resolve, reject }));
  const waiting = [half, half].map(read);
  const last = read(Buffer.from('?'));
  driven.driver.stop();
  await assert.rejects(last, { code: 'OVERLOADED', outcome: 'not-executed' });
  for (const { status } of await Promise.allSettled(waiting)) assert.equal(status, 'rejected');
});

test('P27: a leader refuses, and does not log, a membership change that needs a scribe that is down', async () => {
  const host = await startHost({ module: RECORDER, settings: { prefix: '#' } });
  const { driver, members } = leadingWithout('c', host);
  const { tail } = driver.core;
  const remove = (scribeId: string): Promise<void> => members.change({ kind: 'remove', scribeId });
  const message = /2 of the resulting 2 scribes must commit, and c at c:1 cannot be reached/;
  await assert.rejects(remove('a'), { code: 'CHANGE_REFUSED', outcome: 'not-executed', message });
  assert.deepEqual(driver.core.tail, tail);
  const removed = remove('c');
  assert.equal(driver.core.tail.index, tail.index + 1);
  driver.stop();
  await assert.rejects(removed, { code: 'LEADERSHIP_LOST' });
});

test('P27: a leader begins to add a scribe that it has not reached yet, while another is down', async () => {
  const host = await startHost({ module: RECORDER, settings: { prefix: '#' } });
  const { driver, members } = leadingWithout('c', host);
  const added = members.change({ kind: 'add', member: memberOf('d') });
  assert.equal(driver.core.configuration.configuration.target?.scribes.length, 4);
  driver.stop();
  await assert.rejects(added, { code: 'LEADERSHIP_LOST' });
});

function leadingWithout(scribeId: string, host: MachineHost): Driven {
  const driven = new Driven(host);
  driven.lead();
  driven.driver.step({ kind: 'linkDown', from: scribeKey(uuidOf(scribeId)) });
  return driven;
}
