/** `probe-disk`: measures how fast a disk is in each write mode. The results help to choose the write options. */
import { type DiskProbe, probeDisk } from '../../../storage/journal-tools.ts';
import { defineCommand, EXIT } from '../../command.ts';
import { directoryPath, integer } from '../../options/options.ts';
import { json } from '../../options/shared.ts';
import { formatCount, formatMicros, formatTable, print, printJson } from '../../output.ts';

const options = {
  dir: directoryPath({
    description: 'Directory on the disk to measure; a temporary file is created there and then removed.',
    defaultValue: '.',
  }),
  writes: integer({
    description: 'Number of writes for each row of the table.',
    defaultValue: 500,
    minimum: 10,
    maximum: 100_000,
  }),
  json,
};

function describe({ fileSystem, durabilityWarning, directIo, alignment, rows }: DiskProbe): string {
  const cells = rows.map((row) =>
    row.failure === null
      ? [
          row.writeMode,
          row.inFlight,
          `${row.bytes / 1024} KiB`,
          formatMicros(row.p50Micros),
          formatMicros(row.p99Micros),
          formatCount(row.writesPerSecond),
          formatCount((row.writesPerSecond * row.bytes) / 1e6),
        ]
      : [row.writeMode, row.inFlight, `${row.bytes / 1024} KiB`, row.failure],
  );
  const heading = ['write mode', 'in flight', 'block', 'p50', 'p99', 'writes/s', 'MB/s'];
  const volume = `${fileSystem}, direct I/O ${directIo ? 'yes' : 'no'}, alignment ${alignment}`;
  const warning = durabilityWarning === null ? '' : `\nWarning: writes may not be durable: ${durabilityWarning}.`;
  return `${volume}${warning}\n\n${formatTable([heading, ...cells])}`;
}

export const probeDiskCommand = defineCommand({
  name: 'probe-disk',
  examples: ['--dir /var/lib/scriptorium'],
  options,
  async run(settings) {
    const probe = await probeDisk(settings.dir, settings.writes);
    if (settings.json) printJson(probe);
    else print(describe(probe));
    return EXIT.done;
  },
});
