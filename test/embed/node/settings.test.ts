/** Tests the option `settings` of `startNode`, with real nodes. */
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { silentLogger as logger } from '../../../src/base/log.ts';
import { buildMachine, startNode } from '../../../src/index.ts';
import { NAMED_LOGS } from '../../../src/logs.ts';
import type { BuiltMachine } from '../../../src/machine.ts';
import { freePorts } from '../../../src/net/free-ports.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import shop from '../../apps/typed/settings/shop.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';
import { LONG_DEADLINE } from './rig.ts';
import tally from './tally.ts';

const SHOP = new URL('../../apps/typed/settings/shop.js', import.meta.url);
const secret = '4f1c9a7be2d05836'.repeat(4);

test('startNode refuses, before it reaches a peer or creates its directory,', async (context) => {
  const peers = (await freePorts(3)).map((port) => `127.0.0.1:${port}`);
  const directory = join(temporaryDirectory(), 'data');
  const place = { directory, address: peers[0], peers, secret, logger };
  const refuses = (what: string, message: RegExp, start: () => Promise<{ stop(): Promise<void> }>) =>
    context.test(what, async () => {
      await assert.rejects(
        start().then((node) => node.stop()),
        { code: 'BAD_OPTION', message },
      );
      assert.equal(existsSync(directory), false);
    });

  await refuses('missing settings', /shop needs settings, and none were given: priceCents/, () =>
    // @ts-expect-error: the settings are missing
    startNode({ ...place, machine: shop }),
  );
  await refuses('a wrong value', /shop refuses its settings: priceCents/, () =>
    // @ts-expect-error: the price is a number
    startNode({ ...place, machine: shop, settings: { priceCents: '5' } }),
  );
  await refuses('a wrong value for a machine that is given by its URL', /shop refuses its settings: priceCents/, () =>
    startNode({ ...place, machine: SHOP, settings: { priceCents: '5' } }),
  );
  await refuses('settings for a machine without a schema', /takes no settings/, () =>
    // @ts-expect-error: it takes none
    startNode({ ...place, machine: tally, settings: { priceCents: 5 } }),
  );
  await refuses('settings for named logs', /takes no settings/, () =>
    startNode({ ...place, machine: NAMED_LOGS, settings: { priceCents: 5 } }),
  );
  await refuses("settings that contain the cluster's secret", /they contain the secret/, () =>
    startNode({ ...place, machine: SHOP, settings: { priceCents: 5, secret } }),
  );
});

test('a restart with the same settings in another order does not start a deploy', async () => {
  const directory = temporaryDirectory();
  const codeWith = async (settings: { priceCents: number; openingCents: number }) => {
    await using node = await startNode({ directory, machine: shop, settings, logger });
    await node.commands.buy(undefined, LONG_DEADLINE);
    const { code, startedCode } = (await node.status()).worker!;
    return [code, startedCode];
  };
  const [code] = await codeWith({ priceCents: 5, openingCents: 1 });
  assert.deepEqual(await codeWith({ openingCents: 1, priceCents: 5 }), [code, code]);
});

test('a machine that was built beforehand', async (context) => {
  const out = join(temporaryDirectory(), 'shop.built.mjs');
  await buildMachine({ module: SHOP, out });
  const built: BuiltMachine<typeof shop> = (await import(pathToFileURL(out).href)).default;
  const directory = temporaryDirectory();

  await context.test('is refused without its settings', async () => {
    // @ts-expect-error: the settings are missing
    await assert.rejects(startNode({ directory, machine: built, logger }), /shop needs settings/);
  });

  await context.test('is named by its source file when its settings are refused', async () => {
    // @ts-expect-error: the price is a number
    const starting = startNode({ directory, machine: built, settings: { priceCents: '5' }, logger });
    await assert.rejects(starting, { message: /^the state machine shop\.js cannot be loaded: / });
  });

  await context.test('deploys changed settings over the data that its source wrote', async () => {
    const first = await startNode({ directory, machine: shop, settings: { priceCents: 5 }, logger });
    await first.commands.buy(undefined, LONG_DEADLINE).finally(() => first.stop());
    await using node = await startNode({ directory, machine: built, settings: { priceCents: 7 }, logger });
    // On a busy host, the deploy may take longer than `startNode` waits for it.
    const price = async () => (await node.status()).worker?.machineSettings?.priceCents;
    await until('the deploy', async () => (await price()) === 7 || undefined, LONG_DEADLINE.deadlineMillis);
    assert.equal(await node.commands.buy(undefined, LONG_DEADLINE), 12);
  });
});
