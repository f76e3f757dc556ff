/**
 * `skip`: makes all workers skip a poison entry, which is a log entry that crashes every state machine that applies it.
 */
import { skipEntry } from '../../../ops/operator/control/skip.ts';
import { defineCommand, EXIT } from '../../command.ts';
import { badOption, integer } from '../../options/options.ts';
import { oneShard, readShard } from '../../options/shards.ts';
import { clusterOptions, json, workers } from '../../options/shared.ts';
import { print, printJson } from '../../output.ts';

const options = {
  index: integer({
    description: "Index of the entry to skip, as shown in error messages and in the workers' logs.",
    minimum: 1,
    maximum: Number.MAX_SAFE_INTEGER,
  }),
  ...clusterOptions,
  shard: oneShard,
  workers,
  json,
};

export const skip = defineCommand({
  name: 'skip',
  examples: ['--cluster data/cluster.json --index 1042'],
  options,
  async run({ index, workers: named, json: asJson, ...access }) {
    if (index === undefined) throw badOption('--index is required');
    await skipEntry(await readShard(access, named), index);
    if (asJson) printJson({ skipped: index });
    else print(`all workers will skip entry ${index}; if it is a command, its caller will get an error`);
    return EXIT.done;
  },
});
