/** Tests the comparison that decides whether a Redis server has the capabilities that a log needs. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { covers } from '../../src/process/capabilities.ts';

const CASES: readonly (readonly [own: string, needed: string, isCovered: boolean])[] = [
  ['redis=7.0 databases=16', 'redis=7.0 databases=16', true],
  ['redis=8.0 databases=16', 'redis=7.4 databases=16', true],
  ['redis=7.10', 'redis=7.4', true],
  ['redis=7.2', 'redis=7.4', false],
  ['redis=7.2 valkey=9.1', 'redis=7.0', true],
  ['redis=7.2 valkey=9.1', 'redis=7.4', false],
  ['redis=8.8', 'redis=7.2 valkey=8.0', false],
  ['redis=7.0 databases=16', 'redis=7.0 databases=32', false],
  ['redis=8.0', 'redis=8.0 module:search=80000', false],
  ['redis=8.0', 'redis=x', false],
  ['redis=8.0', '', false],
];

for (const [own, needed, isCovered] of CASES)
  test(`a server with "${own}" ${isCovered ? 'covers' : 'does not cover'} the capabilities "${needed}"`, () => {
    assert.equal(covers(own, needed), isCovered, `${own} for ${needed}`);
  });
