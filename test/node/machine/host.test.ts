/**
 * Tests `MachineHost`, which runs a state machine in its own thread. Most tests use machines/recorder.ts, whose
 * commands can make it throw, loop, exit or return invalid results.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { isScriptoriumError, type ScriptoriumError } from '../../../src/base/errors.ts';
import { isShortage } from '../../../src/base/shortage.ts';
import { asBatchResult } from '../../../src/node/client/results.ts';
import { CrashHistory } from '../../../src/node/machine/crash-history.ts';
import { MachineHost, type MachineHostOptions } from '../../../src/node/machine/host.ts';
import { CodeLibrary } from '../../../src/node/machine/programs/library.ts';
import type { MachineBatch } from '../../../src/node/machine/tasks.ts';
import { EntryWriter, encodeEntry } from '../../../src/wire/batch/entries.ts';
import type { SessionHeader } from '../../../src/wire/batch/session-header.ts';
import { decodeResults } from '../../../src/wire/results.ts';
import { writeTree } from '../../harness/temporary.ts';
import { batch, read, startHost } from './hosts.ts';

const RECORDER = new URL('./machines/recorder.js', import.meta.url);

async function start(options: Partial<MachineHostOptions> = {}, crashes?: CrashHistory): Promise<MachineHost> {
  return await startHost({ module: RECORDER, settings: { prefix: '#' }, ...options }, crashes);
}

const noop = (firstIndex: number): MachineBatch => ({
  firstIndex,
  term: 3,
  timestampMillis: 1000,
  count: 1,
  section: null,
  wantsResults: false,
});

async function applied(host: MachineHost, ...batches: MachineBatch[]): Promise<string[]> {
  const sections = await host.apply(batches);
  return sections.flatMap((section, position) =>
    section === null
      ? ['-']
      : decodeResults(section, batches[position]?.count ?? 0).map(
          ({ failed, bytes }) => `${failed ? 'failed: ' : ''}${Buffer.from(bytes)}`,
        ),
  );
}

const code = (expected: string) => (error: unknown) => isScriptoriumError(error) && error.code === expected;
const failed = code('STATE_MACHINE_FAILED');
const crash = (host: MachineHost): Promise<ScriptoriumError> => new Promise((resolve) => host.onCrash(resolve));

test('a host applies entries in order, with their index, term and logged time, and returns each result', async () => {
  const host = await start();
  assert.deepEqual(await applied(host, noop(1), batch(2, 'a', 'b'), batch(4, 'c')), ['-', '#2', '#3', '#4']);
  assert.equal(host.appliedIndex, 4);
  assert.equal(await read(host), '2/3/1002:a 3/3/1002:b 4/3/1004:c');
});

test('C01: a call that is logged twice gets its first answer and index, and is not applied again', async () => {
  const host = await start();
  const call = (firstIndex: number, header: SessionHeader, ...commands: string[]): MachineBatch => {
    const writer = new EntryWriter();
    for (const [position, command] of commands.entries())
      writer.append(Buffer.from(command), position === 0 ? header : null);
    return { firstIndex, term: 3, timestampMillis: 1000, wantsResults: true, ...writer.take() };
  };
  const answers = async (batch: MachineBatch) =>
    decodeResults((await host.apply([batch]))[0] as Uint8Array, batch.count).map(({ bytes, ...rest }) => ({
      ...rest,
      text: Buffer.from(bytes).toString(),
    }));
  const header = { session: 1, key: 5, sequence: 1, firstOpen: 1, count: 2 };
  assert.deepEqual(await answers(call(1, { session: 0, key: 5, sequence: 1, firstOpen: 1, count: 1 }, '')), [
    { failed: false, text: '', repeatedFrom: 1 },
  ]);
  const first = [
    { failed: false, text: '#2' },
    { failed: false, text: '#3' },
  ];
  assert.deepEqual(await answers(call(2, header, 'a', 'b')), first);
  assert.deepEqual(await answers(call(4, header, 'a', 'b')), [{ ...first[0], repeatedFrom: 2 }, first[1]]);
  assert.deepEqual(await answers(call(6, { ...header, session: 5, count: 1 }, 'c')), [
    { failed: true, text: '', isExpired: true },
  ]);
  assert.equal(await read(host), '2/3/1000:a 3/3/1000:b');
  for (const firstIndex of [7, 8]) {
    const [results] = await host.apply([
      call(firstIndex, { ...header, sequence: 2, count: 1 }, `throw-code AT_${firstIndex}`),
    ]);
    const cause = Object.assign(new Error('refused'), { code: 'AT_7' });
    const [failure] = asBatchResult({ firstIndex, results: results as Uint8Array }, 1).results;
    await assert.rejects(Promise.reject(failure), { code: 'COMMAND_FAILED', cause });
  }
});

test('a host serves pipelined calls in order, so a read sees every batch that was sent before it', async () => {
  const host = await start();
  const calls: Promise<unknown>[] = [];
  for (let index = 1; index <= 300; index++) {
    calls.push(applied(host, batch(index, 'x')));
    calls.push(read(host).then((answer) => answer.split(' ').length));
  }
  const expected = Array.from({ length: 300 }, (_, position) => [[`#${position + 1}`], position + 1]);
  assert.deepEqual(await Promise.all(calls), expected.flat());
});

test('a task that is sent to an idle thread without a message is not overtaken by the message behind it', async () => {
  const host = await start();
  for (let index = 1; index < 1000; index += 2) {
    const both = [applied(host, batch(index, 'x')), applied(host, batch(index + 1, 'x'))];
    assert.deepEqual(await Promise.all(both), [[`#${index}`], [`#${index + 1}`]]);
  }
});

test('a host refuses a batch that skips or repeats an index, and then accepts the right batch', async () => {
  const host = await start();
  await host.apply([batch(1, 'a')]);
  await assert.rejects(host.apply([batch(3, 'c')]), failed);
  await assert.rejects(host.apply([batch(1, 'a')]), failed);
  await assert.rejects(host.apply([batch(2, 'b'), batch(2, 'b')]), failed);
  assert.deepEqual(await applied(host, batch(2, 'b')), ['#2']);
});

test('M01 R33 a command that throws gets the error as its result, and later commands are applied', async () => {
  const host = await start();
  const results = await applied(host, batch(1, 'a', 'throw boom', 'throw-null', 'throw-trap', 'b'));
  assert.deepEqual(results, [
    '#1',
    'failed: boom',
    'failed: null',
    'failed: the state machine threw a value without a text',
    '#5',
  ]);
});

test('a query that throws does not fail the queries beside it', async () => {
  const host = await start();
  await host.apply([batch(1, 'a')]);
  const [first, second, third] = await host.read(['', 'throw boom', ''].map((query) => Buffer.from(query)));
  assert.ok(first instanceof Uint8Array && third instanceof Uint8Array);
  assert.ok(code('COMMAND_FAILED')(second));
  assert.match((second as Error).message, /boom/);
});

test('M03 an endless loop in a command kills the thread at the deadline, and later calls fail', async () => {
  const host = await start({ runDeadlineMillis: 1500 });
  await host.apply([batch(1, 'a')]);
  const died = crash(host);
  await assert.rejects(host.apply([batch(2, 'loop')]), /STATE_MACHINE_FAILED|no progress/);
  assert.match((await died).message, /deadline of 1500 ms/);
  for (const index of [1, 2, 3]) await assert.rejects(host.apply([batch(index, 'c')]), failed);
  assert.equal(await crash(host), await died, 'a listener that comes late is told too');
});

test('M03 an endless loop in a query fails the query at the deadline', async () => {
  const host = await start({ runDeadlineMillis: 1500 });
  await assert.rejects(read(host, 'loop'), failed);
});

test('a failed assertion ends the thread and is blamed on its entry, even if the command catches the error', async () => {
  const host = await startHost({ module: new URL('./machines/careless.js', import.meta.url), version: 1 });
  await host.apply([batch(1, 'a')]);
  const pending = [host.apply([batch(2, 'b', 'damage', 'c')]), host.apply([batch(5, 'd')])];
  const expected = { code: 'STATE_MACHINE_FAILED', message: /died at index 3: internal check failed: "a page/ };
  await Promise.all(pending.map((call) => assert.rejects(call, expected)));
});

test('M05 process.exit in the state machine fails every pending call', async () => {
  const host = await start();
  await host.apply([batch(1, 'a')]);
  const pending = [host.apply([batch(2, 'exit')]), host.apply([batch(3, 'b')])];
  const answers = host.read([Buffer.from('')]);
  for (const outcome of await Promise.allSettled(pending)) {
    assert.equal(outcome.status, 'rejected');
    assert.ok(failed(outcome.reason));
    assert.match(outcome.reason.message, /exited with code 7/);
  }
  assert.ok(code('NO_LEADER')((await answers)[0]), 'it was not asked, and may be asked again');
});

test('M06 a host identifies the query that killed its thread, and the next host refuses only that query', async () => {
  const crashes = new CrashHistory();
  const host = await start({}, crashes);
  const asked = ['', 'exit', ''].map((query) => Buffer.from(query));
  const answers = await host.read(asked);
  assert.ok(answers.every(isScriptoriumError));
  assert.deepEqual(
    answers.map((answer) => answer.code),
    ['NO_LEADER', 'STATE_MACHINE_FAILED', 'NO_LEADER'],
  );
  assert.match(answers[1]?.message ?? '', /died during a query: .*exited with code 7/);
  const next = await start({}, crashes);
  await next.apply([batch(1, 'a')]);
  const [before, fatal, after] = await next.read(asked);
  assert.ok(failed(fatal));
  for (const answer of [before, after]) assert.equal(Buffer.from(answer as Uint8Array).toString(), '1/3/1001:a');
});

test('M06 a host reports the index of the command that killed its thread in the middle of a run', async () => {
  const host = await start();
  const died = crash(host);
  await assert.rejects(host.apply([noop(1), batch(2, 'a', 'b'), batch(4, 'c', 'exit', 'd')]), failed);
  assert.match((await died).message, /died at index 5: /);
});

test('M06 an upgrade that kills the thread counts as a crash, even if its error reads like a shortage', async () => {
  const source = `export default () => ({
    apply() {},
    read: (query) => query,
    snapshot: () => [Buffer.of(1)],
    restore() { throw new RangeError('Array buffer allocation failed'); },
  });`;
  const crashes = new CrashHistory();
  const host = await startHost({ module: pathToFileURL(join(writeTree({ 'm.mjs': source }), 'm.mjs')) }, crashes);
  await host.apply([batch(1, 'a')]);
  await assert.rejects(host.replace(host.library.own, 7), /allocation failed/);
  assert.equal(crashes.lastAt, 7);
});

const moduleOf = (source: string): URL => pathToFileURL(join(writeTree({ 'm.mjs': source }), 'm.mjs'));

const ALLOCATING_MACHINE = `
  const commands = {
    direct: () => new ArrayBuffer(2 ** 52),
    wrapped() {
      try { commands.direct(); } catch (cause) { throw new Error('no room for the picture', { cause }); }
    },
    quoted() { throw new Error('Array buffer allocation failed'); },
    invalid: () => new ArrayBuffer(-1),
  };
  const run = (bytes) => commands[Buffer.from(bytes).toString()]();
  export default () => ({ apply: run, read: run });`;

for (const command of ['direct', 'wrapped'])
  test(`R33 a failed allocation in a command is a crash at that entry, and no result: ${command}`, async () => {
    const crashes = new CrashHistory();
    const host = await startHost({ module: moduleOf(ALLOCATING_MACHINE) }, crashes);
    await assert.rejects(host.apply([batch(1, 'invalid', command)]), /died at index 2: Array buffer allocation failed/);
    assert.equal(crashes.lastAt, 2);
  });

test('R33 errors that resemble a failed allocation are results, and so is a failed allocation in a query', async () => {
  const host = await startHost({ module: moduleOf(ALLOCATING_MACHINE) });
  await assert.rejects(read(host, 'direct'), { code: 'COMMAND_FAILED' });
  for (const result of await applied(host, batch(1, 'quoted', 'invalid'))) assert.match(result, /^failed: /);
});

/** Calls `load` until it fails with an error that is no shortage. Resolves with the codes of all its errors. */
async function codesOfFailures(load: () => Promise<unknown>): Promise<string[]> {
  const codes: string[] = [];
  while (codes.length < 20) {
    const error = await load().catch((thrown: unknown) => thrown);
    assert.ok(isScriptoriumError(error));
    codes.push(error.code);
    if (!isShortage(error)) break;
  }
  return codes;
}

const DOUBTS = Array.from({ length: 7 }, () => 'RESOURCE_EXHAUSTED');

test('S28 code that keeps failing to load with EAGAIN while nothing is short is blamed in the end', async () => {
  const library = await CodeLibrary.open({
    module: moduleOf(`throw new Error('EAGAIN: the licence server is busy');`),
  });
  const codes = await codesOfFailures(() => startHost({ module: library.home, library }));
  assert.deepEqual(codes, [...DOUBTS, 'STATE_MACHINE_FAILED']);
});

test('S28 the code of an upgrade is blamed for EMFILE in the end, but never while something is short', async (context) => {
  const host = await startHost({
    module: moduleOf(`export default () => {
      if (globalThis.isLoaded) throw new Error('EMFILE');
      globalThis.isLoaded = true;
      return { apply() {}, read() {} };
    };`),
  });
  const upgrade = () => host.replace(host.library.own, 1, true);
  const { allocUnsafeSlow } = Buffer;
  const shortage = context.mock.method(Buffer, 'allocUnsafeSlow', (bytes: number) =>
    allocUnsafeSlow(bytes > 2 ** 24 ? 2 ** 52 : bytes),
  );
  assert.deepEqual(new Set(await codesOfFailures(upgrade)), new Set(['RESOURCE_EXHAUSTED']));
  shortage.mock.restore();
  assert.deepEqual(await codesOfFailures(upgrade), [...DOUBTS, 'CODE_MISSING']);
});

test('M04 M05 a state machine that runs out of memory kills only its own thread', async () => {
  const host = await start({ resourceLimits: { maxOldGenerationSizeMb: 24 } });
  await assert.rejects(host.apply([batch(1, 'out-of-memory')]), (error: unknown) => {
    return failed(error) && /memory limit.*--max-old-space-size/.test((error as Error).message);
  });
  assert.deepEqual(await applied(await start(), batch(1, 'a')), ['#1']);
});

test('M13 a command fails if it sets a timer or returns a promise', async () => {
  const host = await start();
  const results = await applied(host, batch(1, 'late', 'promise', 'a'));
  assert.match(results[0] ?? '', /^failed: setTimeout is not available in a state machine/);
  assert.match(results[1] ?? '', /^failed: .*returned a promise/);
  assert.equal(results[2], '#3');
});

test('M11 a command fails if its result is not a real Uint8Array or is too large', async () => {
  const host = await start();
  const kinds = ['string', 'function', 'proxy', 'pretender', 'huge', 'liar', 'nothing'];
  const results = await applied(host, batch(1, ...kinds.map((kind) => `return ${kind}`), 'a'));
  for (const result of results.slice(0, 4)) assert.match(result, /^failed: .*not a Uint8Array/);
  assert.match(results[4] ?? '', /^failed: .*4194305 bytes; the limit is 4194304/);
  assert.deepEqual(results.slice(5), ['\u0001\u0002\u0003', '', '#8']);
  const [largest] = await applied(host, batch(9, 'return largest'));
  assert.equal(largest?.length, 4 * 1024 * 1024);
});

/** Returns the length of each result, or null for a result that was dropped. */
const lengths = (section: Uint8Array | null | undefined, count: number): (number | null)[] =>
  decodeResults(section as Uint8Array, count).map(({ failed, bytes }) =>
    failed && bytes.length === 0 ? null : bytes.length,
  );

test("M11 R33 a host drops the same results of an oversized batch, whatever shares the batch's run", async () => {
  const largest = 4 * 1024 * 1024;
  const commands = [...Array<string>(3).fill('return largest'), 'a', 'return largest', 'throw', 'return largest', 'b'];
  const expected = [largest, largest, largest, 2, null, 47, null, 2];
  const alone = await start();
  const [section] = await alone.apply([batch(1, ...commands)]);
  assert.deepEqual(lengths(section, commands.length), expected);
  assert.equal(await read(alone), '4/3/1001:a 8/3/1001:b', 'all of them took effect');
  const together = await start();
  const again = await together.apply([batch(1, ...commands), batch(9, ...commands)]);
  for (const one of again) {
    const dropped = lengths(one, commands.length).map((length) => length === null);
    assert.deepEqual(
      dropped,
      expected.map((length) => length === null),
    );
  }
});

test('M11 a host survives gigabytes of results, and collects none that are unwanted', async () => {
  const host = await start();
  const commands = Array<string>(1_200).fill('return largest'); // more than any buffer holds
  const [unwanted, wanted] = await host.apply([
    { ...batch(1, ...commands), wantsResults: false },
    batch(1_201, ...commands),
  ]);
  assert.equal(unwanted, null);
  assert.equal(lengths(wanted, 1_200).filter((length) => length !== null).length, 4);
});

test('M11 a run of queries ends early when its answers are large, but has at least one answer', async () => {
  const host = await start();
  const largest = Buffer.from('return largest');
  assert.equal((await host.read(Array<Buffer>(40).fill(largest))).length, 4);
  assert.equal((await host.read([largest])).length, 1);
});

const machine = (name: string): URL => new URL(`./machines/${name}.js`, import.meta.url);

test('M11 a host refuses settings that are not plain data', async () => {
  await assert.rejects(MachineHost.start({ module: RECORDER, settings: { make: () => 1 } }), { code: 'BAD_OPTION' });
});

test('M11 a host refuses a module that is missing or exports no factory', async () => {
  await assert.rejects(MachineHost.start({ module: machine('absent') }), failed);
  await assert.rejects(
    MachineHost.start({ module: new URL('../../../src/base/errors.js', import.meta.url) }),
    code('BAD_OPTION'),
  );
});

test('M11 a host refuses a run deadline that is too short', async () => {
  await assert.rejects(start({ runDeadlineMillis: 1 }), code('BAD_OPTION'));
});

test('M11 a host refuses a state machine whose `apply` is asynchronous', async () => {
  await assert.rejects(start({ module: machine('asynchronous') }), { code: 'BAD_OPTION', message: /not a promise$/ });
});

test('M11 a host refuses a state machine that has `snapshot` but no `restore`', async () => {
  await assert.rejects(start({ module: machine('half') }), { code: 'BAD_OPTION', message: /both or neither$/ });
});

test('M11 a host reports the file and line at which a factory throws', async () => {
  const place = /cannot be loaded: no table given \(.*broken\.ts:3:/;
  await assert.rejects(start({ module: machine('broken') }), { code: 'STATE_MACHINE_FAILED', message: place });
});

test('M12 a host with 1024 pending runs refuses the next as OVERLOADED', async () => {
  const host = await start();
  const reads = Array.from({ length: 1025 }, () => host.read([Buffer.from('')]));
  const outcomes = await Promise.allSettled(reads);
  assert.equal(outcomes.filter(({ status }) => status === 'fulfilled').length, 1024);
  const last = outcomes.at(-1);
  assert.ok(last?.status === 'rejected' && code('OVERLOADED')(last.reason));
});

test('a stopped host fails pending and later calls with CLOSED', async () => {
  const host = await start();
  const pending = assert.rejects(host.apply([batch(1, 'loop')]), code('CLOSED'));
  await host.stop();
  await pending;
  await assert.rejects(host.read([Buffer.from('')]), code('CLOSED'));
});

test('an idle host does not keep its process alive', async () => {
  const { spawn } = await import('node:child_process');
  const host = new URL('../../../src/node/machine/host.js', import.meta.url).href;
  const program = `const { MachineHost } = await import('${host}'); await MachineHost.start({ module: new URL('${RECORDER.href}') });`;
  const child = spawn(process.execPath, ['--input-type=module', '-e', program], { stdio: 'inherit' });
  const [exitCode] = await once(child, 'exit');
  assert.equal(exitCode, 0);
});

test('the byte-level counter adds amounts, and fails a command that is not a number', async (t) => {
  const host = await MachineHost.start({ module: new URL('machines/counter.js', import.meta.url) });
  t.after(() => host.stop());
  const commands = ['40', '2', 'two', '-50'].map((text) => Buffer.from(text));
  const batches = commands.map((command, position) => ({
    firstIndex: position + 1,
    term: 1,
    timestampMillis: 0,
    count: 1,
    section: encodeEntry(command),
    wantsResults: true,
  }));
  const results = (await host.apply(batches)).map((section) => decodeResults(section as Uint8Array, 1)[0]);
  assert.deepEqual(
    results.map((result) => Buffer.from(result?.bytes ?? []).toString()),
    ['40', '42', 'Cannot convert two to a BigInt', '-8'],
  );
  const [answer] = await host.read([new Uint8Array(0)]);
  assert.equal(Buffer.from(answer as Uint8Array).toString(), '-8');
});
