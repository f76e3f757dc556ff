/** Tests annotated calls to version 4 of the typed runtime, which a cluster runs during an upgrade of the package. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CommandSender } from '../../../../src/apps/typed/client/command-sender.ts';
import { type Annotations, decodeCalls, TYPED_COMMAND } from '../../../../src/apps/typed/format/calls.ts';
import { MACHINE_RUNTIME } from '../../../../src/apps/typed/runtime/bundle.ts';
import { encodeValue } from '../../../../src/apps/typed/values/index.ts';
import type { LogService } from '../../../../src/node/client/log-service.ts';
import type { StateMachine } from '../../../../src/node/machine/contract.ts';
import { Entry } from '../../../../src/node/machine/entry.ts';
import shop from './shop.ts';

async function shopOf(runtime: number): Promise<StateMachine> {
  await MACHINE_RUNTIME.load(`\n// typed runtime ${runtime}\n`, () => Promise.resolve({}));
  return shop(undefined);
}

async function cluster(runtime: number) {
  let machine = await shopOf(runtime);
  const log: Uint8Array[] = [];
  const service: Pick<LogService, 'propose' | 'read'> = {
    async propose(command) {
      const index = log.push(command);
      return { index, result: machine.apply(command, new Entry(index, 1, 1000)) as Uint8Array };
    },
    read: async (query) => new Uint8Array(machine.read(query)),
  };
  const sender = new CommandSender(service as LogService);
  return {
    tick: (annotations?: Annotations, key = '') =>
      sender.send({ name: 'tick', key, input: encodeValue(undefined, 'input'), annotations }, {}),
    async deploy(next: number) {
      machine = await shopOf(next);
    },
    logged: () => log.filter(([kind]) => kind === TYPED_COMMAND.calls).flatMap((command) => decodeCalls(command)),
  };
}

test('a call to runtime 4 runs without its trace', async () => {
  const { tick, logged } = await cluster(4);
  assert.equal(await tick({ trace: 'a trace' }), 1);
  assert.equal(logged()[0]?.annotations, undefined);
});

test('a call with a scope is not executed by runtime 4, and runs once runtime 5 is deployed', async () => {
  const { tick, deploy, logged } = await cluster(4);
  const refused = assert.rejects(tick({ scope: 'acme' }, 'key'), { code: 'CODE_DIFFERS', outcome: 'not-executed' });
  assert.equal(await tick(), 1);
  await refused;
  await deploy(5);
  await tick({ scope: 'acme' }, 'key');
  assert.equal(logged().at(-1)?.annotations?.scope, 'acme');
});
