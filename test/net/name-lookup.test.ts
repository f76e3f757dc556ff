/** Tests `NameLookup` with a fake resolver that, like Node's, runs two look-ups at a time. Unknown names hang. */
import assert from 'node:assert/strict';
import type { LookupAddress } from 'node:dns';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { fullNames, HEAD_START_MILLIS, listedIn, NameLookup, resolveDirectly } from '../../src/net/name-lookup.ts';
import { ManualClock } from '../harness/manual-clock.ts';

const at = (address: string): LookupAddress[] => [{ address, family: 4 }];
const failure = (code: string): Error => Object.assign(new Error(code), { code });

function start() {
  const clock = new ManualClock();
  const system = new Map<string, LookupAddress[] | Error>();
  const direct = new Map<string, LookupAddress[]>();
  const hanging: string[] = [];
  const names = new NameLookup({
    clock,
    system: (host) => {
      const answer = hanging.length < 2 ? system.get(host) : undefined;
      if (answer !== undefined) return answer instanceof Error ? Promise.reject(answer) : Promise.resolve(answer);
      hanging.push(host);
      return new Promise(() => {});
    },
    direct: async (host) => direct.get(host) ?? [],
  });
  return { clock, system, direct, hanging, names };
}

test('a name that hangs occupies only one resolver thread, however often it is looked up', async () => {
  const { system, hanging, names } = start();
  system.set('a', at('10.0.0.1'));
  for (let count = 0; count < 10; count++) void names.find('gone');
  assert.deepEqual(await names.find('a'), at('10.0.0.1'));
  assert.deepEqual(hanging, ['gone']);
});

test('a look-up falls back on a direct query, then on the last known address, while all threads hang', async () => {
  const { clock, system, direct, names } = start();
  for (const host of ['moved', 'stayed']) {
    system.set(host, at('10.0.0.1'));
    await names.find(host);
  }
  direct.set('moved', at('10.0.0.2')).set('new', at('10.0.0.3'));
  for (const host of ['gone', 'gone-too']) void names.find(host);
  const found = Promise.all(['stayed', 'moved', 'new'].map((host) => names.find(host)));
  clock.advance(HEAD_START_MILLIS);
  await nextTurn();
  clock.advance(HEAD_START_MILLIS);
  assert.deepEqual(await found, [at('10.0.0.1'), at('10.0.0.2'), at('10.0.0.3')]);
});

test('the last known address is used when the name server fails, until it reports that the name is gone', async () => {
  const { system, names } = start();
  system.set('a', at('10.0.0.1'));
  await names.find('a');
  system.set('a', failure('EAI_AGAIN'));
  assert.deepEqual(await names.find('a'), at('10.0.0.1'));
  for (const code of ['ENOTFOUND', 'EAI_AGAIN']) {
    system.set('a', failure(code));
    await assert.rejects(names.find('a'), { code });
  }
});

test('a direct look-up finds the addresses that a hosts file lists for a name', () => {
  const hosts = '# 10.0.0.9 a\n10.0.0.1\tb  A # c\n::1 a\nnonsense a\n';
  assert.deepEqual([listedIn(hosts, 'a'), listedIn(hosts, 'c')], [['10.0.0.1', '::1'], []]);
});

test('a direct look-up tries the search domains in the order that ndots implies', () => {
  const search = 'search old\nsearch x.local y.local\n';
  assert.deepEqual(fullNames(search, 'a.pods'), ['a.pods', 'a.pods.x.local', 'a.pods.y.local']);
  assert.deepEqual(fullNames(`${search}options ndots:5`, 'a.pods'), ['a.pods.x.local', 'a.pods.y.local', 'a.pods']);
  assert.deepEqual(fullNames(search, 'a.'), ['a.']);
});

test('a direct look-up resolves localhost', async () => {
  const found = await resolveDirectly('localhost', new AbortController().signal);
  assert.ok(found.some(({ address, family }) => address === '127.0.0.1' && family === 4));
});
