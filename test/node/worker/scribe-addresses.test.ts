/** Tests that a scribe with two addresses does not count twice towards the quorum that stores an object. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { scribeKey } from '../../../src/core/messages.ts';
import { ScribeAddresses } from '../../../src/node/worker/members.ts';

const member = { scribeId: 'a', storageUuid: 'aa'.repeat(16), address: 'configured:1' };

for (const [answersAt, expected] of [
  [['configured:1', 'other:1'], 'configured:1'],
  [['other:1'], 'other:1'],
  [[], 'configured:1'],
] as const)
  test(`a scribe that answers at [${answersAt}] is written to at ${expected} only`, () => {
    const leadsTo = (address: string) =>
      answersAt.some((it) => it === address) ? scribeKey(member.storageUuid) : null;
    const addresses = new ScribeAddresses({ whereIs: () => 'other:1', leadsTo });
    assert.equal(addresses.addressesOf([member]).size, 2);
    assert.deepEqual(addresses.oneEach([member]), [expected]);
  });
