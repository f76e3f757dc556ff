/** Packs by themselves, on a cluster whose state machine has none: power cuts at any moment, then disks that they fill. */
import { packFileName } from '../../../src/storage/packs/pack-files.ts';
import { demand } from '../violation.ts';
import { begin, PROGRESS } from './stage.ts';
import type { World } from './world.ts';

const MEBIBYTE = 1024 * 1024;
const QUORUM = 2;
const contentOf = (id: number): Buffer => Buffer.alloc(1 + ((id * 377_717) % MEBIBYTE), `pack ${id} `);

export async function packs(world: World): Promise<void> {
  const { cluster, witness, random } = await begin(world, { ballastBytes: 0 });
  const { contacts, scribes } = cluster;
  const store = cluster.operator
    .load('net/rpc/packs.js')
    .openPackStore(contacts, () => ({ ...contacts, quorum: QUORUM }));
  const stored: number[] = [];
  let last = 0;
  /** Resolves with the code of the error, or null. */
  const write = (id = ++last): Promise<string | null> =>
    store.write(id, [contentOf(id)]).then(
      () => {
        stored.push(id);
        return null;
      },
      ({ code }) => code,
    );
  const allAre = (holds: (held: number) => boolean): Promise<boolean> =>
    world.until(60_000, () => scribes.every(({ node }) => node !== null && holds(node.status().packs.held)));

  for (let cut = 0; cut < 6; cut++) {
    await allAre(() => true);
    const writing = write();
    await (cut % 2 === 0 ? writing : world.sleep(random.integer(0, 12)));
    for (const scribe of scribes) cluster.kill(scribe);
    await writing;
    for (const id of stored) {
      const copies = scribes.map((scribe) => cluster.diskOf(scribe).packs.files.get(packFileName(id))?.bytes);
      const whole = copies.filter((bytes) => bytes?.subarray(0, contentOf(id).length).equals(contentOf(id)));
      demand(whole.length >= QUORUM, 'lost-pack', () => `pack ${id} is on ${whole.length} disks`);
    }
    cluster.startAll();
  }
  await allAre(() => true);
  for (const id of stored)
    demand(
      contentOf(id).equals(await store.read(id, 0, contentOf(id).length)),
      'lost-pack',
      () => `pack ${id} differs`,
    );

  for (const disk of scribes.map((scribe) => cluster.diskOf(scribe)))
    disk.capacityBytes = disk.usedBytes + disk.packs.bytes + 16 * MEBIBYTE;
  let refusal: string | null = null;
  while (refusal === null) refusal = await write();
  demand(refusal === 'NO_SPACE', 'no-way-out', () => `a full disk answers ${refusal}`);
  await witness.demandWrites(50, 'no-way-out');
  // Not a byte is left now, so the scribes must delete before they can note the catalog.
  const capacities = scribes.map((scribe) => cluster.diskOf(scribe).capacityBytes);
  for (const scribe of scribes) cluster.diskOf(scribe).capacityBytes = 0;
  await store.retain({ index: Number.MAX_SAFE_INTEGER, through: last, live: [] });
  demand(await allAre((held) => held === 0), 'no-way-out', () => 'a full disk deletes no packs');
  for (const [position, scribe] of scribes.entries()) cluster.diskOf(scribe).capacityBytes = capacities[position]!;
  demand((await write()) === null, 'no-way-out', () => 'no pack is taken after all were deleted');
  store.close();
  await witness.demandWrites(5, PROGRESS);
  await witness.judge();
}
