/** Tests the state machine's thread, which sleeps outside its event loop and enters it only to load code and print. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { MachineHost } from '../../../src/node/machine/host.ts';
import { writeTree } from '../../harness/temporary.ts';

const moduleOf = (text: string): URL => pathToFileURL(join(writeTree({ 'machine.mjs': text }), 'machine.mjs'));

async function start(context: TestContext, text: string): Promise<MachineHost> {
  const host = await MachineHost.start({ module: moduleOf(text) });
  context.after(() => host.stop());
  return host;
}

const ask = async (host: MachineHost, ...queries: Uint8Array[]): Promise<string[]> =>
  (await host.read(queries)).map(String);

test("M13 a factory's callbacks never run, and a query's buffer holds only the bytes of its run", async (context) => {
  const host = await start(
    context,
    `export default () => {
      let ran = false;
      setImmediate(() => { ran = true; });
      return { apply() {}, read: (query) => Buffer.from([ran, Buffer.from(query), query.buffer.byteLength].join()) };
    };`,
  );
  const large = Buffer.alloc(65_536, 'abc');
  for (let round = 0; round < 3; round++)
    assert.deepEqual(await ask(host, large.subarray(1, 3), large.subarray(0, 1)), ['false,bc,3', 'false,a,3']);
});

test('the old state machine answers queries while the new code is being loaded', async (context) => {
  // The second instance finishes loading only when the first one has answered a query.
  const host = await start(
    context,
    `const instance = (globalThis.instances = (globalThis.instances ?? 0) + 1);
    if (instance === 2) await new Promise((resolve) => { globalThis.release = resolve; });
    export default () => ({
      apply() {},
      read() {
        globalThis.release?.();
        return Buffer.from(instance + (globalThis.release ? ' released' : ''));
      },
    });`,
  );
  const replaced = host.replace(host.code, 0, true);
  let answer: string | undefined;
  do [answer] = await ask(host, new Uint8Array(1));
  while (answer === '1');
  assert.equal(answer, '1 released');
  await replaced;
  assert.deepEqual(await ask(host, new Uint8Array(1)), ['2 released']);
});

test("a state machine's output is complete even if the process exits right after the answer", async () => {
  const module = moduleOf(
    `export default () => ({ apply() {}, read(query) { for (const n of [1, 2, 3]) console.log('line ' + n); return query; } });`,
  );
  const program = `const { MachineHost } = await import('${new URL('../../../src/node/machine/host.js', import.meta.url)}');
    const host = await MachineHost.start({ module: new URL('${module}') });
    await host.read([new Uint8Array(1)]);`;
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', program]);
  assert.equal(stdout, 'line 1\nline 2\nline 3\n');
});
