/** Tests the scheduling priority of the thread that runs a second copy of the state machine. */
import assert from 'node:assert/strict';
import { getPriority, setPriority } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { MachineHost } from '../../../src/node/machine/host.ts';
import { writeTree } from '../../harness/temporary.ts';

const SOURCE = `import { getPriority } from 'node:os';
export default () => ({ apply() {}, read: () => Buffer.from(String(getPriority())) });`;

test("a copy of the state machine has its process's priority, or a lower one if it is in the background", async () => {
  const own = Math.min(getPriority() + 1, 19);
  setPriority(own);
  const module = pathToFileURL(join(writeTree({ 'm.mjs': SOURCE }), 'm.mjs'));
  for (const isBackground of [false, true]) {
    const host = await MachineHost.start({ module, isCopy: true, isBackground });
    const [answer] = await host.read([Uint8Array.of(0)]).finally(() => host.stop());
    assert.equal(Number(Buffer.from(answer as Uint8Array)), isBackground ? Math.min(own + 10, 19) : own);
  }
});
