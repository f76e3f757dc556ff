/** `replay`: applies the log of a cluster to a state machine, to check new code before it is deployed. */
import { basename } from 'node:path';
import { type History, withClusterHistory, withDirectoryHistory } from '../../../operator/control/log-source.ts';
import { newestConfiguration } from '../../../operator/control/members.ts';
import { type Replay, replay as replayHistory } from '../../../operator/control/replay.ts';
import { contactsOf, readClusterFile } from '../../../operator/files/cluster-file.ts';
import { defineCommand } from '../../command.ts';
import { EXIT } from '../../exit-codes.ts';
import { machineAt } from '../../options/machine-option.ts';
import { badOption, directoryPath, filePath } from '../../options/options.ts';
import { allowBuffered, type ClusterAccess, json, readAccess, tls } from '../../options/shared.ts';
import { formatCount, print, printJson } from '../../output.ts';

const options = {
  machine: filePath({ description: 'State-machine module to check.', defaultValue: undefined }),
  baseline: filePath({
    description: 'State-machine module that runs today: the answers of both are compared.',
    defaultValue: undefined,
  }),
  dir: directoryPath({
    description: 'Directory of a scribe that does not run, or a copy of one.',
    defaultValue: undefined,
  }),
  cluster: filePath({
    description: "A running cluster's file: the log is read from a scribe.",
    defaultValue: undefined,
  }),
  tls,
  allowBuffered,
  json,
};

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

export const replay = defineCommand({
  name: 'replay',
  summary: 'apply the log to new state-machine code, and compare its answers',
  examples: ['--cluster data/cluster.json --machine counter-2.js --baseline counter.js'],
  options,
  async run({ machine, baseline, dir, cluster, tls: directory, allowBuffered: buffered, json: asJson }) {
    if (machine === undefined) throw badOption('--machine is needed');
    if ((dir === undefined) === (cluster === undefined)) throw badOption('either --dir or --cluster is needed');
    const modules = [
      machineAt('--machine', machine),
      baseline === undefined ? null : machineAt('--baseline', baseline),
    ] as const;
    const use = (history: History): Promise<Replay> => replayHistory(history, ...modules);
    const found =
      dir === undefined
        ? await onCluster({ cluster: cluster as string, tls: directory }, use)
        : await withDirectoryHistory(dir, buffered, use);
    if (asJson) printJson(found);
    else print(describe(found, basename(machine)));
    return found.firstDifference === null ? EXIT.done : EXIT.foundWrong;
  },
});

async function onCluster(settings: ClusterAccess, use: (history: History) => Promise<Replay>): Promise<Replay> {
  const cluster = await readClusterFile(settings.cluster);
  const access = await readAccess(settings);
  const { scribes } = (await newestConfiguration(contactsOf(cluster), access)) ?? cluster;
  const addresses = scribes.map(({ address }) => address);
  return await withClusterHistory(access, addresses, use);
}
