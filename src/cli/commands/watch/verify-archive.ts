/** `archive verify`: reads all of an archive, and says what can be restored from it. */
import { ScriptoriumError } from '../../../base/errors.ts';
import { type ArchivePlace, withArchive } from '../../../ops/operator/archive/open.ts';
import { type Verified, verifyArchive } from '../../../ops/operator/archive/verify.ts';
import { describeHole, describeSpan } from '../../../ops/operator/archive/wording.ts';
import { newestConfiguration } from '../../../ops/operator/control/members.ts';
import { type CommandGroup, defineCommand } from '../../command.ts';
import { EXIT } from '../../exit-codes.ts';
import { archiveKey, archiveSource } from '../../options/archive-source.ts';
import { badOption, filePath } from '../../options/options.ts';
import { type ClusterAccess, json, readContacts, tls } from '../../options/shared.ts';
import { formatCount, print, printJson } from '../../output.ts';
import { stepProgress } from '../../step-progress.ts';

export const ARCHIVE_GROUP: CommandGroup = {
  name: 'archive',
  summary: 'keep the history outside the cluster, and check it',
};

async function archiveOf(access: ClusterAccess): Promise<ArchivePlace> {
  const contacts = await readContacts(access);
  const configuration = await newestConfiguration(contacts.scribes, contacts);
  if (configuration === null)
    throw new ScriptoriumError(
      'UNREACHABLE',
      `no scribe answers at ${contacts.scribes.join(', ')}; give the archive's URL`,
    );
  if (configuration.archive === undefined) throw badOption('this cluster is not archived; `--archive` turns that on');
  return { url: configuration.archive.url, clusterId: contacts.clusterId };
}

function describe({ url, isWhole, spans, holes, faults, checked }: Verified): string {
  const counts = Object.entries(checked).map(([kind, count]) => `${kind} ${formatCount(count)}`);
  const verdict = spans.length === 0 ? 'nothing can be restored' : 'the archive is NOT whole';
  return [
    `read ${url}: ${counts.join(', ')}`,
    ...spans.map((span) => `can be restored: ${describeSpan(span)}`),
    ...faults,
    ...holes.map(describeHole),
    isWhole ? 'the archive is whole: no hole, no damage' : verdict,
  ].join('\n');
}

export const verifyArchiveCommand = defineCommand({
  group: ARCHIVE_GROUP,
  name: 'verify',
  summary: 'read all of an archive, and show what can be restored; exit 5 for a hole or damage',
  examples: ['s3://backups/orders', '--cluster data/cluster.json --json'],
  options: {
    from: archiveSource({ description: 'The archive: s3://BUCKET/PREFIX or a folder.', defaultValue: undefined }),
    cluster: filePath({ description: "A running cluster's file: its archive is meant.", defaultValue: undefined }),
    archiveKey,
    tls,
    json,
  },
  optionalOperand: 'from',
  async run({ from, cluster, archiveKey: keyFile, tls: certificates, json: asJson }) {
    if ((from === undefined) === (cluster === undefined)) throw badOption('either a URL or --cluster is needed');
    const place = from === undefined ? await archiveOf({ cluster: cluster!, tls: certificates }) : { url: from };
    const progress = stepProgress();
    const verified = await withArchive({ ...place, keyFile }, (archive) => verifyArchive(archive, { progress }));
    if (asJson) printJson(verified);
    else print(describe(verified));
    return verified.isWhole ? EXIT.done : EXIT.foundWrong;
  },
});
