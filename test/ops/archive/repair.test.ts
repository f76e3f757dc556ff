/** Tests how the leader repairs and verifies archived data blobs from the scribes' copies, with fake scribes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Peer } from '../../../src/net/rpc/peers.ts';
import { HistoryOnScribes } from '../../../src/node/worker/stored-history.ts';
import { Archive } from '../../../src/ops/archive/archive.ts';
import { ArchiveRepair } from '../../../src/ops/archive/scrub/repair.ts';
import { TieringRound } from '../../../src/ops/archive/service/tiering.ts';
import { openStore } from '../../../src/ops/archive/store/open.ts';
import { BLOB_BLOCK_BYTES, encodePieces } from '../../../src/wire/blob.ts';
import { NO_CATALOG } from '../../../src/wire/data-blob.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';

test('repair does not rewrite a lost data blob from a copy that may be truncated', async (context) => {
  const clusterId = 'ab'.repeat(16);
  const bytes = Buffer.alloc(BLOB_BLOCK_BYTES, 'data');
  const { signal } = context;
  const addresses = ['a:1', 'b:1', 'c:1'];
  const holders = ['c:1'];
  context.mock.method(Peer.prototype, 'call', async function (this: Peer, { kind }: { kind: string }) {
    if (kind !== 'listDataBlobs') return { kind: 'blobPiece', piece: [...encodePieces([bytes])][0] };
    const dataBlobs = holders.includes(this.address)
      ? [{ id: 7, size: bytes.length, lastIndex: 7, isWhole: true }]
      : [];
    return { kind: 'dataBlobList', catalog: NO_CATALOG, dataBlobs };
  });
  const scribes = addresses.map((address) => ({ scribeId: address, storageUuid: address, address }));
  const members = { memberAddresses: addresses, voterAddresses: addresses };
  const known = { access: { clusterId }, members, configuration: () => ({ scribes }), lastOutOfLineEntry: () => null };
  const archive = new Archive(openStore(temporaryDirectory()), clusterId);
  const repair = new ArchiveRepair(archive, new HistoryOnScribes(known, signal), () => [], signal);
  await assert.rejects(repair.dataBlob(7), { code: 'RANGE_GONE', message: /where it ends/ });
  await assert.rejects(repair.dataBlob(7, bytes.length + 1), { code: 'RANGE_GONE', message: /all of data blob 7/ });
  holders.push('b:1');
  await repair.dataBlob(7);
  assert.ok(bytes.equals(await archive.getDataBlob(7)));
});

test('verification fails for a data blob that the scribes cannot deliver, unless it is no longer live', async () => {
  const before = { index: 9, through: 9, live: [7], open: [] };
  const holder = { dataBlobs: new Map([[7, { size: 1, isWhole: true }]]) };
  const verifyWith = (live: readonly number[]): Promise<void> => {
    const parts = {
      worker: { configuration: () => ({}), commitIndex: () => 10, liveDataBlobs: async () => ({ ...before, live }) },
      scribes: { dataBlobReader: async () => () => Promise.reject(new Error('no such data blob')) },
      scrubber: { dataBlob: async () => Uint8Array.of(1) },
      holdsWriterLock: async () => true,
      mayEvict: async () => true,
    };
    return new TieringRound(parts as never, before, new Map(), [holder as never]).verifyAll(new Set([7]));
  };
  await assert.rejects(verifyWith([7]), /no such data blob/);
  await verifyWith([]);
});
