import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Peer } from '../../../src/net/rpc/peers.ts';
import { HistoryOnScribes } from '../../../src/node/worker/stored-history.ts';
import { Archive } from '../../../src/ops/archive/archive.ts';
import { ArchiveRepair } from '../../../src/ops/archive/scrub/repair.ts';
import { TieringRound } from '../../../src/ops/archive/service/tiering.ts';
import { openStore } from '../../../src/ops/archive/store/open.ts';
import { BLOB_BLOCK_BYTES, encodePieces } from '../../../src/wire/blob.ts';
import { NO_CATALOG } from '../../../src/wire/pack.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';

test('a lost pack is not written again from a copy that may be short', async (context) => {
  const clusterId = 'ab'.repeat(16);
  const bytes = Buffer.alloc(BLOB_BLOCK_BYTES, 'pack');
  const { signal } = context;
  const addresses = ['a:1', 'b:1', 'c:1'];
  const holders = ['c:1'];
  context.mock.method(Peer.prototype, 'call', async function (this: Peer, { kind }: { kind: string }) {
    if (kind !== 'listPacks') return { kind: 'blobPiece', piece: [...encodePieces([bytes])][0] };
    const packs = holders.includes(this.address) ? [{ id: 7, size: bytes.length, lastIndex: 7, isWhole: true }] : [];
    return { kind: 'packList', catalog: NO_CATALOG, packs };
  });
  const scribes = addresses.map((address) => ({ scribeId: address, storageUuid: address, address }));
  const members = { memberAddresses: addresses, voterAddresses: addresses };
  const known = { access: { clusterId }, members, configuration: () => ({ scribes }), lastBody: () => null };
  const archive = new Archive(openStore(temporaryDirectory()), clusterId);
  const repair = new ArchiveRepair(archive, new HistoryOnScribes(known, signal), () => [], signal);
  await assert.rejects(repair.pack(7), { code: 'RANGE_GONE', message: /where it ends/ });
  await assert.rejects(repair.pack(7, bytes.length + 1), { code: 'RANGE_GONE', message: /all of pack 7/ });
  holders.push('b:1');
  await repair.pack(7);
  assert.ok(bytes.equals(await archive.getPack(7)));
});

test('a pack that the scribes do not deliver fails its verification, unless it has died meanwhile', async () => {
  const before = { index: 9, through: 9, live: [7], open: [] };
  const holder = { packs: new Map([[7, { size: 1, isWhole: true }]]) };
  const verifyWith = (live: readonly number[]): Promise<void> => {
    const parts = {
      worker: { configuration: () => ({}), commitIndex: () => 10, livePacks: async () => ({ ...before, live }) },
      scribes: { packReader: async () => () => Promise.reject(new Error('no such pack')) },
      scrubber: { pack: async () => Uint8Array.of(1) },
      holdsWriterLock: async () => true,
      mayEvict: async () => true,
    };
    return new TieringRound(parts as never, before, new Map(), [holder as never]).verifyAll(new Set([7]));
  };
  await assert.rejects(verifyWith([7]), /no such pack/);
  await verifyWith([]);
});
