/** `check`: prints the alarms of a running cluster: what is wrong, what the consequences are, and what to do. */
import { checkCluster, type Verdict } from '../../../ops/operator/monitor/check.ts';
import { writeReport } from '../../../ops/operator/monitor/report.ts';
import { defineCommand, EXIT } from '../../command.ts';
import { assertReached, clusterContacts, contactsIn } from '../../options/cluster-contacts.ts';
import { outputPath } from '../../options/options.ts';
import { json } from '../../options/shared.ts';
import { note, print, printJson } from '../../output.ts';
import { alarmLines } from './status.ts';

const options = {
  ...clusterContacts,
  out: outputPath({
    description: 'Write diagnostics for a bug report to this new file. They include no keys, commands or state.',
  }),
  json,
};

function printVerdict({ alarms, unknown, cluster }: Verdict): void {
  for (const line of alarmLines(alarms)) print(line);
  const count = (servers: readonly unknown[], title: string): string =>
    `${servers.length} ${title}${servers.length === 1 ? '' : 's'}`;
  const servers = `${count(cluster.scribes, 'scribe')} and ${count(cluster.workers, 'worker')}`;
  const shards = cluster.shards === undefined ? '' : `, nor with ${count(cluster.shards, 'shard')} of named machines`;
  if (alarms.length === 0) print(`good: nothing is wrong with ${servers}${shards}`);
  for (const what of unknown) print(`not checked: ${what}`);
}

export const check = defineCommand({
  name: 'check',
  examples: ['--cluster data/cluster.json'],
  options,
  async run(settings) {
    const { contacts, file } = await contactsIn(settings);
    const verdict = await checkCluster(contacts);
    assertReached(verdict.cluster);
    if (settings.json) printJson(verdict);
    else printVerdict(verdict);
    if (settings.out !== undefined) {
      await writeReport(settings.out, verdict, file);
      note(`wrote ${settings.out}`);
    }
    return verdict.alarms.length === 0 ? EXIT.done : EXIT.foundWrong;
  },
});
