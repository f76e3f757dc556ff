/** `inspect`: shows the contents of a scribe's journal. Only reads files, so the scribe may be running. */
import { formatCounted } from '../../../base/format.ts';
import { type InspectReport, inspectDirectory } from '../../../storage/journal-tools.ts';
import { CLUSTER_SUBLOG, DURABLE_LOG_OWNER } from '../../../storage/journal-types.ts';
import { describeRange } from '../../../storage/log-reader.ts';
import { defineCommand, EXIT } from '../../command.ts';
import { badOption, directoryPath, integer } from '../../options/options.ts';
import { json } from '../../options/shared.ts';
import { formatBytes, formatCount, formatTable, print, printJson } from '../../output.ts';

const options = {
  dir: directoryPath({ description: 'The directory of a scribe or of a DurableLog.' }),
  blocks: integer({
    description: 'How many of the newest blocks to list.',
    defaultValue: 10,
    minimum: 0,
    maximum: 100_000,
  }),
  json,
};

/** Labels a sublog (one of the logs in a journal) with its number, and with what it holds. */
function nameOf(sublog: number, owner: string | undefined): string {
  if (owner === DURABLE_LOG_OWNER) return `${sublog}`;
  return `${sublog} (${sublog === CLUSTER_SUBLOG ? 'entries' : 'a shard of a named machine'})`;
}
const sizeOf = ({ bytes, snapshotBytes }: InspectReport['logs'][number]): string =>
  formatBytes(bytes) + (snapshotBytes === undefined ? '' : `, and a snapshot of ${formatBytes(snapshotBytes)}`);
/** At most this many sublogs are listed. */
const MAX_LOGS = 20;

/** Reads a journal without changing it. Rejects if not even the journal's identity can be read. */
async function inspectJournal(directory: string, maxBlocks: number): Promise<InspectReport> {
  const found = await inspectDirectory(directory, maxBlocks);
  if (found.identity === null && found.failure !== null) throw found.failure.error;
  return found;
}

/** Copies the error's code and message to a plain object, because `JSON.stringify` omits the message of an error. */
export const failureToJson = (failure: InspectReport['failure']): object | null =>
  failure === null ? null : { ...failure, error: { code: failure.error.code, message: failure.error.message } };

/** Describes the damage that recovery has found in blocks, if no log needs a batch that cannot be read. */
function describeHarmless({ damagedBlocks, rebuiltBlocks }: InspectReport['report']): string[] {
  if (rebuiltBlocks > 0) return [`${formatCounted(rebuiltBlocks, 'block')} with a damaged header, which was rebuilt`];
  if (damagedBlocks === 0) return [];
  return [`${formatCounted(damagedBlocks, 'block')} with damage only in data that was replaced or dropped`];
}

/**
 * Returns one line that says whether the journal would open, and what is damaged. A `clean` journal opens as it is. A
 * `damaged` journal opens, but cannot read some entries. A `torn` journal opens after dropping a write that a crash
 * interrupted. A `refused` journal does not open.
 */
export function describeVerdict({ identity, verdict, failure, report, damage, lost }: InspectReport): string {
  const elsewhere = identity?.scribeId === DURABLE_LOG_OWNER ? '' : ', to fetch from other scribes';
  const unreadable = `${damage.length === 1 ? 'a batch' : `${formatCount(damage.length)} batches`} cannot be read`;
  const found = damage.length > 0 ? [unreadable + elsewhere] : describeHarmless(report);
  const lostCount = lost.reduce((sum, { from, to }) => sum + to - from + 1, 0);
  if (lostCount > 0) found.push(`entries that a repair has marked as lost: ${formatCount(lostCount)}`);
  const damaged = found.map((it) => `; ${it}`).join('');
  if (verdict === 'clean') return `${damage.length > 0 ? 'damaged: the structure is sound' : 'clean'}${damaged}`;
  if (verdict === 'torn')
    return `torn: ${report.tornBytes} bytes after the end of the journal were never acknowledged and would be dropped${damaged}`;
  return `refused: ${failure?.error.code}: ${failure?.error.message}`;
}

function printFound(found: InspectReport): void {
  const { identity, segments, logs, blocks, report, damage } = found;
  print(
    formatTable([
      identity?.scribeId === DURABLE_LOG_OWNER
        ? ['owner', 'a DurableLog']
        : ['scribe', identity?.scribeId ?? 'unknown'],
      ['storage uuid', identity?.storageUuid ?? 'unknown'],
      ...(identity?.scribeId === DURABLE_LOG_OWNER ? [] : [['cluster', identity?.clusterId ?? 'unknown']]),
      ['blocks', formatCount(report.blocks)],
      ['batches', formatCount(report.batches)],
      ['bytes', formatCount(report.bytes)],
      ['ends at', `segment ${report.endSegment}, offset ${report.endOffset}`],
      ['verdict', describeVerdict(found)],
    ]),
  );
  if (logs.length > 0) {
    const logRows = logs
      .slice(0, MAX_LOGS)
      .map((log) => [nameOf(log.sublog, identity?.scribeId), log.logStart.index, log.tail.index, sizeOf(log)]);
    print(`\n${formatTable([['log', 'after entry', 'to entry', 'size'], ...logRows])}`);
    if (logs.length > MAX_LOGS) print(`and ${formatCount(logs.length - MAX_LOGS)} more logs`);
  }
  const segmentRows = segments.map((segment) => [
    segment.name,
    segment.segmentBytes,
    new Date(segment.createdMillis).toISOString(),
  ]);
  print(`\n${formatTable([['segment', 'bytes', 'created'], ...segmentRows])}`);
  if (damage.length > 0) {
    const damageRows = damage.map((range) => [
      range.inSnapshot ? `${range.sublog} (snapshot)` : range.sublog,
      range.from,
      range.to,
      range.segment ?? 'nowhere',
      range.offset ?? '',
    ]);
    print(`\n${formatTable([['damaged: sublog', 'from', 'to', 'segment', 'offset'], ...damageRows])}`);
  }
  for (const range of found.lost) print(`a repair has marked ${describeRange(range)} as lost`);
  if (blocks.length === 0) return;
  const blockRows = blocks.map((block) => [
    block.segment,
    block.offset,
    block.sequence,
    block.durableThrough,
    block.records,
    block.blockBytes,
  ]);
  print(`\n${formatTable([['segment', 'offset', 'sequence', 'durable through', 'records', 'bytes'], ...blockRows])}`);
}

export const inspect = defineCommand({
  name: 'inspect',
  examples: ['--dir data/a'],
  options,
  async run(settings) {
    if (settings.dir === undefined) throw badOption('--dir is needed');
    const found = await inspectJournal(settings.dir, settings.blocks);
    if (settings.json) printJson({ ...found, failure: failureToJson(found.failure) });
    else printFound(found);
    return EXIT.done;
  },
});
