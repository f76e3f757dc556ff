/**
 * Tests the mistakes that a program without types can make in calls of the public API. Each mistake in the table must
 * fail with BAD_OPTION and a message that names the option.
 */

import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { Rig } from '../../../src/apps/testing/rig.ts';
import * as api from '../../../src/index.ts';
import { DurableLog, inspectDirectory, planRepair, repairDirectory } from '../../../src/journal.ts';
import { NAMED_LOGS, NamedLogs } from '../../../src/logs.ts';
import { freePorts } from '../../../src/net/free-ports.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';
import { SEGMENT_BYTES } from '../../storage/temporary.ts';

const host = '127.0.0.1';
const nobody = ['127.0.0.1:1'];
const bytes = Buffer.from('bytes');
const [port, otherPort] = (await freePorts(2)) as [number, number];
const rig = await Rig.create({ scribes: 1 });
await rig.format();
const where = { peers: [(await rig.startScribe(0)).address] };
const workerOptions = { workerId: 'w1', host, port, machine: NAMED_LOGS };
const directory = join(temporaryDirectory(), 'absent');

const client = await api.Client.connect({ workers: nobody });
const worker = await api.startWorker(where, workerOptions);
const log = await DurableLog.open({ directory: temporaryDirectory(), create: true, segmentBytes: SEGMENT_BYTES });
const logs = new NamedLogs(client);
const named = logs.log('orders');
after(() => Promise.all([client.close(), worker.stop(), log.close()]).then(() => rig.close()));

type Mistake = readonly [given: unknown, message: RegExp];

/** The mistakes that apply to every options object. */
const ALWAYS: readonly Mistake[] = [
  [null, /^options: null is not allowed; give an object$/],
  ['text', /^options: 'text' is not allowed/],
  [{ colour: 1 }, /^colour: unknown option; use \w+/],
];
const NEEDED: readonly Mistake[] = [...ALWAYS, [undefined, /^options: it is missing/]];
const CALL: readonly Mistake[] = [
  ...ALWAYS,
  [{ deadlineMilis: 1 }, /^deadlineMilis: unknown option \(nearest: deadlineMillis\)$/],
  [{ deadlineMillis: '1' }, /^deadlineMillis: '1' is not allowed/],
];
const PROPOSE: readonly Mistake[] = [...CALL, [{ evenIfFull: 1 }, /^evenIfFull: /], [{ signal: {} }, /^signal: /]];
const APPEND: readonly Mistake[] = [...ALWAYS, [{ at: '1' }, /^at: /], [{ at: 0 }, /^at: /]];
const READ: readonly Mistake[] = [...ALWAYS, [{ live: true }, /^live: unknown/], [{ limit: 0 }, /^limit: /]];
const FOLLOW: readonly Mistake[] = [...ALWAYS, [{ from: 1.5 }, /^from: /], [{ signal: true }, /^signal: /]];
const ENTRY: readonly Mistake[] = [
  [[bytes], /use appendBatch$/],
  ['text', /Uint8Array/],
];
const missing = (name: string): Mistake[] => [[undefined, new RegExp(`^${name}\\b`)]];
const changed = (good: object, ...changes: readonly (readonly [object, RegExp])[]): Mistake[] =>
  changes.map(([change, message]) => [{ ...good, ...change }, message]);

const CALLS: readonly (readonly [call: (given: never) => unknown, mistakes: readonly Mistake[]])[] = [
  [(it) => api.Client.connect(it), [...NEEDED, [{}, /^workers: it is missing/]]],
  [
    (it) => api.Client.connect(it),
    changed(
      { workers: nobody },
      [{ workers: nobody[0] }, /^workers: .*give an array/],
      [{ transport: 'ws' }, /^transport: unknown/],
      [{ tls: true }, /^tls: /],
    ),
  ],
  [
    (it) => api.startWorker(it, workerOptions),
    [
      [undefined, /^cluster: it is missing/],
      ['cluster.json', /^cluster: .*give \{ peers, secret \}$/],
      [{}, /^cluster\.peers: it is missing/],
      [{ peers: ['nowhere'] }, /^cluster\.peers: /],
      [{ peers: nobody, secret: 'short' }, /^secret: it has 5 bytes/],
    ],
  ],
  [(it) => api.startWorker(where, it), NEEDED],
  [
    (it) => api.startWorker(where, it),
    changed(
      workerOptions,
      [{ machine: { module: './m.js' } }, /^machine\.module: '\.\/m\.js' is not allowed; give a URL, such as /],
      [{ machine: { module: new URL('file:///m.js'), name: 'm' } }, /^machine\.name: .* in its own code/],
      [{ machine: new URL('file:///m.js') }, /^machine: .*give an object such as \{ module: /s],
      [{ machine: './m.js' }, /^machine: .*give an object such as \{ module: /],
      [{ machine: { ...NAMED_LOGS, setting: 1 } }, /^machine\.setting: unknown option \(nearest: settings\)/],
      [{ machine: undefined }, /^machine: it is missing/],
      [{ log: console }, /^log: unknown option.*logger/],
      [{ logger: {} }, /^logger: /],
      [{ port: 0 }, /^port: .*fixed/],
      [{ transport: 'tcp' }, /^transport: /],
      [{ snapshotLogBytes: 1 }, /^snapshotLogBytes: /],
      [{ host: '0.0.0.0' }, /^secret: it is needed .* with tls, .* with insecure$/],
    ),
  ],
  ...[client, worker].flatMap((service): typeof CALLS => [
    [(it) => service.propose(bytes, it), PROPOSE],
    [(it) => service.proposeBatch([bytes], it), PROPOSE],
    [(it) => service.read(bytes, it), CALL],
    [(it) => service.ready(it), CALL],
  ]),
  [(it) => client.status(it), CALL],
  [(it) => client.changeMembers({ kind: 'remove', scribeId: 'a' }, it), CALL],
  [(it) => client.changeMembers(it), [[{ kind: 'remove', scribeId: 'a', quorum: 1 }, /change\.quorum: unknown/]]],
  [(it) => worker.setScribeAddresses(it), missing('scribes')],
  [
    (it) => api.committedCommands(it).next(),
    [
      ...NEEDED,
      [{ clusterId: 'c'.repeat(32), scribes: nobody, since: 'today' }, /^since: /],
      [{ scribes: nobody }, /^peers: it is missing/],
      [{ peers: nobody, scribes: nobody }, /^peers: give either/],
      [{ peers: [...nobody, '0.0.0.0:1'] }, /^peers: /],
      [{ scribes: nobody, secret: 's' }, /^secret: it requires peers/],
      [{ peers: nobody, secret: 's', tls: 'tls' }, /^secret: give either/],
      [{ peers: nobody, previousSecret: 's' }, /^previousSecret: /],
    ],
  ],
  [(it) => DurableLog.open(it), [...NEEDED, [{ directory, create: 'yes' }, /^create: /]]],
  [(it) => log.sublog(it), missing('number')],
  [(it) => inspectDirectory(it), missing('directory')],
  [(it) => planRepair(it), missing('directory')],
  [(it) => repairDirectory(it, null), missing('directory')],
  ...[log, named].flatMap((either): typeof CALLS => [
    [(it) => either.append(it), ENTRY],
    [(it) => either.append(bytes, it), APPEND],
    [(it) => either.appendBatch([bytes], it), APPEND],
    [(it) => either.read(it).next(), READ],
    [(it) => either.follow(it).next(), FOLLOW],
    [(it) => either.truncatePrefix(it), missing('index')],
  ]),
  [(it) => named.append(bytes, it), [[{ cursor: { name: 'reader' } }, /^cursor\.position: it is missing/]]],
  [(it) => new NamedLogs(it), missing('service')],
  [(it) => new NamedLogs(client, it), CALL],
  [(it) => logs.log(it), missing('name')],
  [(it) => named.group(it), missing('name')],
  [(it) => named.group('mail', it), [...ALWAYS, [{ ackMillis: 0 }, /^ackMillis: /], [{ from: 'now' }, /^from: /]]],
  [(it) => named.group('mail').receive(it), [...ALWAYS, [{ max: 0 }, /^max: /]]],
  [(it) => named.group('mail').work(() => {}, it), [...ALWAYS, [{ concurrency: 0 }, /^concurrency: /]]],
  [(it) => named.group('mail').consume(it).next(), ALWAYS],
  [(it) => logs.list(it).next(), [...ALWAYS, [{ prefix: 1 }, /^prefix: /]]],
];

for (const [call, mistakes] of CALLS)
  test(`${String(call).replace('(it) => ', '')} refuses a bad argument, and names the mistake`, async () => {
    for (const [given, message] of mistakes)
      await assert.rejects(async () => call(given as never), { code: 'BAD_OPTION', outcome: 'not-executed', message });
  });

test('with `insecure`, a server listens on every address without certificates', async () => {
  const open = { port: otherPort, host: '0.0.0.0', advertise: `${host}:${otherPort}`, insecure: true };
  await using other = await api.startWorker(where, { ...workerOptions, ...open });
  await using caller = await api.Client.connect({ workers: [other.address] });
  assert.equal((await caller.status()).workerId, 'w1');
});
