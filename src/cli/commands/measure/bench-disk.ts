/** `bench disk`: measures how fast a disk is in each write mode. The results help to choose the write options. */

import { resolve } from 'node:path';
import { deviceOf } from '../../../storage/device.ts';
import { type DiskProbe, probeDisk } from '../../../storage/journal-tools.ts';
import { probeTable } from '../../../tools/bench/layers.ts';
import { defineCommand, EXIT } from '../../command.ts';
import { directoryPath, integer } from '../../options/options.ts';
import { json } from '../../options/shared.ts';
import { print, printJson } from '../../output.ts';
import { describeSentences, describeTable, paragraphs } from '../../report-text.ts';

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

function describe(probe: DiskProbe, directory: string): string {
  const { fileSystem, durabilityWarning, directIo, alignment } = probe;
  const place = `In ${resolve(directory)}, on ${deviceOf(directory) ?? 'an unknown device'} with ${fileSystem}`;
  const sentences = [
    `${place}; direct I/O ${directIo ? 'yes' : 'no'}, alignment ${alignment}.`,
    ...(durabilityWarning === null ? [] : [`Warning: writes may not be durable: ${durabilityWarning}.`]),
  ];
  return paragraphs([describeSentences(sentences), describeTable(probeTable(probe))]);
}

export const benchDisk = defineCommand({
  parent: 'bench',
  name: 'disk',
  summary: 'measure the disk alone, in every write mode',
  examples: ['--dir /var/lib/scriptorium'],
  options,
  async run(settings) {
    const probe = await probeDisk(settings.dir, settings.writes);
    if (settings.json) printJson(probe);
    else print(describe(probe, settings.dir));
    return EXIT.done;
  },
});
