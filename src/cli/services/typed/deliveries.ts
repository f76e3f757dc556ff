/** `deliveries list | skip`: shows the deliveries that a shard receives, and moves stuck ones past their obstacles. */

import { deliveriesOf } from '../../../apps/typed/deliveries/client.ts';
import { SOURCE_NAME } from '../../../apps/typed/deliveries/format.ts';
import { formatCounted } from '../../../base/format.ts';
import { defineCommand, EXIT } from '../../command.ts';
import { badOption, text, toggle } from '../../options/options.ts';
import { shardContacts } from '../../options/shards.ts';
import { note, print } from '../../output.ts';
import { connectTo, DEADLINE_MILLIS } from '../logs/reach-logs.ts';

const NOT_TYPED = 'which was not made by defineMachine: nothing was done';
const DEADLINE = { deadlineMillis: DEADLINE_MILLIS };

const sourceName = text({
  placeholder: 'source',
  rule: 'a shard and its event log, such as seats/3:held',
  test: (value) => SOURCE_NAME.test(value),
});

const parent = 'deliveries';

const list = defineCommand({
  parent,
  name: 'list',
  summary: 'print how far each delivery to a shard has come, as a line of JSON',
  examples: ['--shard billing'],
  options: shardContacts,
  async run(settings) {
    await using client = await connectTo(settings, NOT_TYPED);
    for (const delivery of await deliveriesOf(client).list(DEADLINE)) print(JSON.stringify(delivery));
    return EXIT.done;
  },
});

const skip = defineCommand({
  parent,
  name: 'skip',
  summary: 'give up the event or the gap at which a delivery is stuck',
  examples: ['--shard billing --sender seats/3:held', '--shard billing --all'],
  options: {
    sender: sourceName({ description: 'The source of the stuck delivery, as `deliveries list` prints it.' }),
    all: toggle({ description: 'Skip one obstacle in each stuck delivery of the shard.' }),
    ...shardContacts,
  },
  async run(settings) {
    const { sender: source, all } = settings;
    if (all === (source !== undefined)) throw badOption('give either --sender or --all');
    await using client = await connectTo(settings, NOT_TYPED);
    const deliveries = deliveriesOf(client);
    let count = 0;
    for (const delivery of await deliveries.list(DEADLINE)) {
      if (!(all || delivery.source === source) || !(await deliveries.skip(delivery, DEADLINE))) continue;
      print(JSON.stringify(delivery));
      count++;
    }
    if (!all && count === 0) throw badOption(`no delivery from ${source} is stuck; see \`deliveries list\``);
    note(`${formatCounted(count, 'obstacle')} skipped`);
    return EXIT.done;
  },
});

export const DELIVERY_COMMANDS = [list, skip];
