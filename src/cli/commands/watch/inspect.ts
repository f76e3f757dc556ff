/** `inspect`: shows the contents of a scribe's journal. Only reads files, so the scribe may be running. */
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
  if (sublog === CLUSTER_SUBLOG) return `${sublog} (entries)`;
  return `${sublog} (${owner === DURABLE_LOG_OWNER ? "not a cluster's" : 'a shard of a named machine'})`;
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

/**
 * Describes the damaged blocks that recovery would keep. Recovery keeps a damaged block if checksums show which of the
 * block's batches are intact.
 *
 * @param isLogDamaged True if a log still needs a batch that cannot be read.
 */
function describeDamagedBlocks(
  { damagedBlocks, rebuiltBlocks }: InspectReport['report'],
  isLogDamaged: boolean,
): string {
  const counted = `${damagedBlocks} damaged blocks in which checksums show what is intact`;
  if (isLogDamaged) return counted;
  if (rebuiltBlocks > 0) return `${counted}, ${rebuiltBlocks} of them with a rebuilt header`;
  return `${counted}, repaired: no log needs their unreadable parts`;
}

/**
 * Returns one line that says whether the journal would open, and what is damaged. A `clean` journal opens as it is. A
 * `damaged` journal opens, but cannot read some entries. A `torn` journal opens after dropping a write that a crash
 * interrupted. A `refused` journal does not open.
 */
export function describeVerdict({ identity, verdict, failure, report, damage }: InspectReport): string {
  const elsewhere = identity?.scribeId === DURABLE_LOG_OWNER ? '' : ' to fetch from other scribes';
  const blocks = report.damagedBlocks === 0 ? '' : `, ${describeDamagedBlocks(report, damage.length > 0)}`;
  const damaged = `${blocks}${damage.length === 0 ? '' : `, ${damage.length} damaged batches${elsewhere}`}`;
  if (verdict === 'clean') return `${damage.length > 0 ? 'damaged: the journal opens' : 'clean'}${damaged}`;
  if (verdict === 'torn')
    return `torn: ${report.tornBytes} bytes after the end of the journal were never acknowledged and would be dropped${damaged}`;
  return `refused: ${failure?.error.code}: ${failure?.error.message}`;
}

function printFound(found: InspectReport): void {
  const { identity, segments, logs, blocks, report, damage } = found;
  print(
    formatTable([
      ['scribe', identity?.scribeId ?? 'unknown'],
      ['storage uuid', identity?.storageUuid ?? 'unknown'],
      ['cluster', identity?.clusterId ?? 'unknown'],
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
