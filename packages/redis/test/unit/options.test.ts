import assert from 'node:assert/strict';
import { test } from 'node:test';
import { readOptions } from '../../src/options.ts';

const read = (...pairs: string[]) => readOptions(pairs.map((pair) => pair.split('=') as [string, string]));

test('allowed commands add up, and of any other option the last value counts', () => {
  const { allowed, listen, server, sentinel } = read(
    'listen=a:1',
    'allow=vadd,json.set',
    'listen=[::1]:2',
    'allow=bitfield',
    'sentinel=a:3',
  );
  assert.deepEqual([allowed, listen, server], [['vadd', 'json.set', 'bitfield'], '[::1]:2', 'redis-server']);
  assert.deepEqual(sentinel, { listen: 'a:3', name: 'scriptorium' });
});

for (const [given, message] of [
  [[], /requires --engine-option listen=/],
  [['listen=6379'], /"6379" is not an address/],
  [['listen=a:65536'], /is not an address/],
  [['listen=a:1', 'user=file'], /no option user, but only .*users/],
  [['listen=a:1', 'timeout-millis=5s'], /is not a whole number/],
  [['listen=a:1', 'sentinel-name=mymaster'], /requires --engine-option sentinel=/],
] as const)
  test(`the options "${given.join(' ')}" are refused`, () =>
    assert.throws(() => read(...given), { code: 'BAD_OPTION', message }));

test('a variable of version 0.3.0 is refused, so that the engine does not start without its users', () => {
  assert.throws(
    () => readOptions([['listen', 'a:1']], { SCRIPTORIUM_NODE_REDIS_USERS: 'acl' }),
    /REDIS_USERS is no longer read/,
  );
});
