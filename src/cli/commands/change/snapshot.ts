/** `snapshot take | list | export`: takes and lists the state machine's snapshots, and exports one as a backup. */

import { compactLog } from '../../../net/rpc/snapshots.ts';
import { scribeIn } from '../../../net/rpc/status-queries.ts';
import { findSnapshots, takeMeasuredSnapshot } from '../../../ops/operator/control/snapshots.ts';
import { defineCommand, EXIT } from '../../command.ts';
import { badOption, filePath, outputPath, toggle } from '../../options/options.ts';
import { eachShard, oneShard, readShard, readShards, someShards } from '../../options/shards.ts';
import { clusterOptions, json } from '../../options/shared.ts';
import { formatBytes, formatTable, note, print, printJson, stepProgress, withProgress } from '../../output.ts';

const parent = 'snapshot';

const takeSnapshotCommand = defineCommand({
  parent,
  name: 'take',
  summary: 'make a worker take a snapshot now',
  examples: ['--cluster data/cluster.json', '--cluster data/cluster.json --shard seats'],
  options: {
    ...clusterOptions,
    shard: someShards,
    compact: toggle({ description: 'Immediately drop the log up to the snapshot, even if readers still need it.' }),
    json,
  },
  async run({ compact, json: asJson, ...access }) {
    return await eachShard(await readShards(access), async ({ contacts }, output) => {
      const { snapshot, writtenBytes } = await withProgress('taking a snapshot', takeMeasuredSnapshot(contacts));
      if (compact) await compactLog(contacts, snapshot);
      const { id, machine, bytes } = snapshot;
      const written = writtenBytes === null ? '' : `, ${formatBytes(writtenBytes)} newly written`;
      if (asJson) printJson(output.named({ ...id, machine, bytes, writtenBytes }));
      else output.print(`took a snapshot of ${machine} up to entry ${id.index}, ${formatBytes(bytes)}${written}`);
      return EXIT.done;
    });
  },
});

const listSnapshots = defineCommand({
  parent,
  name: 'list',
  summary: 'show the newest snapshot on each scribe',
  examples: ['--cluster data/cluster.json'],
  options: { ...clusterOptions, shard: someShards, json },
  async run({ json: asJson, ...access }) {
    return await eachShard(await readShards(access), async ({ contacts }, output) => {
      const found = (await findSnapshots(contacts)).map((asked) => {
        const { scribeId = null, snapshot = null } = scribeIn(asked) ?? {};
        return { scribeId, address: asked.address, snapshot, ...(asked.refusal && { refusal: asked.refusal.message }) };
      });
      if (asJson) printJson(found.map(output.named));
      else {
        const rows = found.map(({ scribeId, address, snapshot, refusal }) => {
          if (scribeId === null) return ['?', address, refusal === undefined ? 'unreachable' : 'refuses'];
          if (snapshot === null) return [scribeId, address, 'none'];
          return [scribeId, address, snapshot.index, formatBytes(snapshot.bytes), snapshot.machine];
        });
        output.print(formatTable([['scribe', 'address', 'up to', 'size', 'machine'], ...rows]));
      }
      return EXIT.done;
    });
  },
});

const exportSnapshotCommand = defineCommand({
  parent,
  name: 'export',
  summary: 'write the newest snapshot as an archive, from which `init --from` makes a new cluster',
  examples: ['--cluster data/cluster.json --out monday'],
  options: {
    ...clusterOptions,
    shard: oneShard,
    out: outputPath({
      description: 'Where to write the export: a folder or s3://BUCKET/PREFIX. It must not contain an archive yet.',
    }),
    archiveKey: filePath({
      description:
        "File with the key that encrypts the export. If records must be read from the cluster's archive, give " +
        "that archive's key.",
    }),
    json,
  },
  async run({ out, archiveKey: keyFile, json: asJson, ...access }) {
    if (out === undefined) throw badOption('--out is needed: the folder to write the export to');
    const { exportSnapshot } = await import('../../../ops/operator/archive/export.ts');
    const options = { keyFile, progress: stepProgress() };
    const { id, machine, bytes, dataBlobBytes, warnings } = await exportSnapshot(await readShard(access), out, options);
    for (const warning of warnings) note(`warning: ${warning}`);
    if (asJson) printJson({ ...id, machine, bytes, ...(dataBlobBytes > 0 && { dataBlobBytes }) });
    else
      print(`wrote the state of ${machine} up to entry ${id.index} to ${out}, ${formatBytes(bytes + dataBlobBytes)}`);
    return EXIT.done;
  },
});

export const SNAPSHOT_COMMANDS = [takeSnapshotCommand, listSnapshots, exportSnapshotCommand];
