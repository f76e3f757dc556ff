/** `replay`: applies the log of a cluster to a state machine, to check new code before it is deployed. */
import { basename } from 'node:path';
import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { historyOfOneCode } from '../../../ops/operator/archive/history.ts';
import { archiveOfShard } from '../../../ops/operator/archive/machines.ts';
import { withArchive } from '../../../ops/operator/archive/open.ts';
import type { History } from '../../../ops/operator/control/history.ts';
import { withClusterHistory, withDirectoryHistory } from '../../../ops/operator/control/log-source.ts';
import { newestConfiguration } from '../../../ops/operator/control/members.ts';
import { type Replay, replay as replayHistory } from '../../../ops/operator/control/replay.ts';
import { describeShards } from '../../../ops/operator/control/shard-contacts.ts';
import { defineCommand, EXIT } from '../../command.ts';
import { machineSettings, readSettings, settingsOption } from '../../options/machine-settings.ts';
import { badOption, directoryPath, filePath, type Settings } from '../../options/options.ts';
import { allowBuffered } from '../../options/server-options.ts';
import { oneShard, readShard } from '../../options/shards.ts';
import { clusterOptions, isClusterGiven, json, machineAt } from '../../options/shared.ts';
import { formatCount, note, print, printJson, stepProgress } from '../../output.ts';
import { archiveKey, archiveSource, until } from '../../services/archive/options.ts';

const options = {
  machine: filePath({ description: 'State-machine module to check.' }),
  machineSettings,
  baseline: filePath({
    description: 'State-machine module that is deployed now; its results are compared with those of --machine.',
  }),
  baselineSettings: settingsOption({
    description: 'Settings of --baseline; by default the same as --machine-settings.',
  }),
  dir: directoryPath({ description: 'Read the log from the directory of a stopped scribe, or from a copy of it.' }),
  from: archiveSource({ description: 'Read the log from this archive only: s3://BUCKET/PREFIX or a folder.' }),
  until,
  archiveKey,
  ...clusterOptions,
  shard: oneShard,
  allowBuffered,
  json,
};

/** Describes a replay: how much was applied, the first command that threw, and the first result that differed. */
function describe({ restoredIndex, entries, commands, ...found }: Replay, name: string): string {
  const { thrown, firstThrown, firstDifference } = found;
  const restored = restoredIndex === 0 ? '' : `read the snapshot of entries 1 to ${restoredIndex}, and `;
  const lines = [`${name} ${restored}applied ${formatCount(commands)} commands in ${formatCount(entries)} entries`];
  if (firstThrown !== null)
    lines.push(`it refused ${formatCount(thrown)} of them, the first at ${firstThrown.index}: ${firstThrown.error}`);
  if (firstDifference !== null) {
    const { index, before, now } = firstDifference;
    lines.push(`the first different answer is at ${index}`, `  before: ${before}`, `  now:    ${now}`);
  }
  return lines.join('\n');
}

/** Returns the same history, which warns at its end if it lists named machines. Their commands are in other logs. */
const warningOfShards = (history: History): History => ({
  start: history.start,
  async *batches() {
    let newest = history.start?.snapshot.configuration.configuration;
    for await (const batch of history.batches()) {
      newest = batch.configuration ?? newest;
      yield batch;
    }
    if (newest?.machines !== undefined)
      note(
        `warning: only shard 0 was replayed; for a named machine, give --shard with one of ${describeShards(newest)}`,
      );
  },
});

export const replay = defineCommand({
  name: 'replay',
  examples: [
    '--cluster data/cluster.json --machine counter-2.js --baseline counter.js',
    '--from s3://backups/orders --machine counter-2.js',
  ],
  options,
  async run(settings) {
    const { machine, baseline, dir, from, json: asJson } = settings;
    if (machine === undefined) throw badOption('--machine is needed');
    if ([dir, isClusterGiven(settings), from].filter(Boolean).length !== 1)
      throw badOption('give exactly one of --dir, --peers, --cluster and --from');
    if (settings.until !== undefined && from === undefined) throw badOption('--until requires --from');
    if (settings.baselineSettings !== undefined && baseline === undefined)
      throw badOption('--baseline-settings needs --baseline');
    const ofMachine = readSettings(settings.machineSettings);
    const ofBaseline = readSettings(settings.baselineSettings, '--baseline-settings') ?? ofMachine;
    const modules = [
      { ...(await machineAt('--machine', machine)), settings: ofMachine },
      baseline === undefined ? null : { ...(await machineAt('--baseline', baseline)), settings: ofBaseline },
    ] as const;
    const use = (history: History): Promise<Replay> => replayHistory(warningOfShards(history), ...modules);
    const found = await withHistory(settings, use);
    if (asJson) printJson(found);
    else print(describe(found, basename(machine)));
    return found.firstDifference === null ? EXIT.done : EXIT.foundWrong;
  },
});

/** Opens the log that `--dir`, `--from` or `--cluster` names, calls `use` with it, and closes it again. */
async function withHistory(
  settings: Settings<typeof options>,
  use: (history: History) => Promise<Replay>,
): Promise<Replay> {
  const { dir, from: url, archiveKey: keyFile } = settings;
  const progress = stepProgress();
  if (dir !== undefined) return await withDirectoryHistory(dir, settings.allowBuffered, use, settings.shard);
  if (url !== undefined)
    return await withArchive({ url, keyFile }, async (first) => {
      const archive =
        settings.shard === undefined ? first : await archiveOfShard(first, settings.shard, settings.until);
      return await use(await historyOfOneCode(archive, settings.until, progress));
    });
  const contacts = await readShard(settings);
  const configuration = await newestConfiguration(contacts.scribes, contacts);
  const addresses = configuration?.scribes.map(({ address }) => address) ?? contacts.scribes;
  const unused = (why: string): void => note(`warning: only the scribes' log is replayed, not the archive: ${why}`);
  return await withClusterHistory(contacts, addresses, use, { keyFile, progress, unused }).catch((cause: unknown) => {
    if (!isScriptoriumError(cause) || cause.code !== 'RANGE_GONE') throw cause;
    const remedy =
      'A busy cluster can drop old history while it is being replayed. Try again, or replay a stopped node with --dir';
    throw new ScriptoriumError('RANGE_GONE', `${cause.message}. ${remedy}`, { cause });
  });
}
