/** `check`: says what is wrong with a running cluster, what it costs, and what to do. */
import { checkCluster, type Verdict } from '../../../operator/check/check.ts';
import type { Finding } from '../../../operator/check/findings.ts';
import { writeReport } from '../../../operator/check/report.ts';
import { defineCommand } from '../../command.ts';
import { EXIT } from '../../exit-codes.ts';
import { assertReached, clusterContacts, contactsIn } from '../../options/cluster-contacts.ts';
import { filePath } from '../../options/options.ts';
import { json } from '../../options/shared.ts';
import { note, print, printable, printJson } from '../../output.ts';

const options = {
  ...clusterContacts,
  out: filePath({
    description: 'Write what a bug report needs into this new file: no keys, commands or state.',
    defaultValue: undefined,
  }),
  json,
};

/** One line for all servers that have the same. */
function linesOf(findings: readonly Finding[]): readonly string[] {
  const addresses = new Map<string, string[]>();
  for (const { severity, code, where, what, costs, remedy } of findings) {
    const rest = `${what}. Cost: ${costs}. Remedy: ${remedy}.`;
    const key = `${severity}: ${code}: \n: ${rest}`;
    addresses.set(key, [...(addresses.get(key) ?? []), where]);
  }
  return [...addresses].map(([line, where]) => printable(line.replace('\n', () => where.join(', '))));
}

function printVerdict({ findings, unknown, cluster }: Verdict): void {
  for (const line of linesOf(findings)) print(line);
  const count = (servers: readonly unknown[], title: string): string =>
    `${servers.length} ${title}${servers.length === 1 ? '' : 's'}`;
  if (findings.length === 0)
    print(`good: nothing is wrong with ${count(cluster.scribes, 'scribe')} and ${count(cluster.workers, 'worker')}`);
  for (const what of unknown) print(`not known: ${what}`);
}

export const check = defineCommand({
  name: 'check',
  summary: 'say what is wrong with a running cluster, what it costs, and what to do',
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
    return verdict.findings.length === 0 ? EXIT.done : EXIT.foundWrong;
  },
});
