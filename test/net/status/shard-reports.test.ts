/** Tests that the list of machines in a scribe's status is checked before a process serves those machines. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { listingIn } from '../../../src/net/status/shard-reports.ts';
import { madeUpScribe, uuidOf } from '../../harness/made-up-status.ts';

const scribes = [{ scribeId: 'a', storageUuid: uuidOf('a'), address: 'a:1' }];
const configuration = { index: 1, scribes };
const seats = { name: 'seats', firstShard: 1, shards: 2, firstVoters: { scribes } };
const reported = (fields: object, commitIndex: number) =>
  listingIn(
    madeUpScribe({
      configuration,
      commitIndex,
      cluster: { index: 9, voters: { scribes }, machines: [seats], ...fields },
    }),
  );

test('a well-formed list of machines is taken as the scribe reports it', () => {
  for (const machines of [[], [seats]]) assert.deepEqual(reported({ machines }, 0), { index: 9, scribes, machines });
});

test("a malformed list of machines gives way to the scribe's configuration, if that is committed", () => {
  const malformed = [
    ...['9', 1.5].map((index) => ({ index })),
    ...[null, {}, { scribes: 'a' }, { scribes: [null] }].map((voters) => ({ voters })),
    ...[null, '', [null, seats], [seats, null], [seats, seats], [{ ...seats, shards: 1e9 }]].map((machines) => ({
      machines,
    })),
  ];
  for (const fields of malformed) {
    assert.equal(reported(fields, 0), null, JSON.stringify(fields));
    assert.deepEqual(reported(fields, configuration.index), configuration);
  }
});
