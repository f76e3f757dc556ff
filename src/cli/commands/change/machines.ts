/** `machines list | delete | quota`: lists and changes the named machines of a running cluster. */

import { ScriptoriumError } from '../../../base/errors.ts';
import { formatCounted } from '../../../base/format.ts';
import { MACHINE_NAME_PATTERN } from '../../../core/shards.ts';
import { summaryOf } from '../../../named-machines.ts';
import { deleteMachine, listMachines, setMachineQuota } from '../../../ops/operator/control/machines.ts';
import { defineCommand, EXIT } from '../../command.ts';
import { badOption, bytesIn, type Option, refuse, text } from '../../options/options.ts';
import { clusterOptions, json, readContacts, workers } from '../../options/shared.ts';
import { formatBytes, formatTable, print, printable, printJson } from '../../output.ts';

const parent = 'machines';

const shared = { workers, ...clusterOptions, json };

const nameOption = text({
  placeholder: 'name',
  rule: 'the name of a machine, like seats',
  test: (value) => MACHINE_NAME_PATTERN.test(value),
});

const quota: Option<number | null> = {
  kind: 'single',
  placeholder: 'size',
  description: 'Disk space that each shard of the machine may take on each scribe, like 20GiB, or default.',
  defaultValue: null,
  parse: (given) =>
    given === 'default' ? null : (bytesIn(given) ?? refuse(given, 'a size like 512MiB or 20GiB, or default')),
};

const list = defineCommand({
  parent,
  name: 'list',
  summary: 'show the named machines, with their numbers of shards and their quotas',
  examples: ['--peers a:7101 --secret-file token'],
  options: shared,
  async run(settings) {
    const machines = (await listMachines(await readContacts(settings, settings.workers))).map(summaryOf);
    const rows = machines.map(({ name, shards, quotaBytes }) => [
      printable(name),
      shards,
      quotaBytes === null ? 'default' : formatBytes(quotaBytes),
    ]);
    if (settings.json) printJson(machines);
    else if (rows.length === 0) print('this cluster has no named machines');
    else print(formatTable([['machine', 'shards', 'quota of a shard'], ...rows]));
    return EXIT.done;
  },
});

const remove = defineCommand({
  parent,
  name: 'delete',
  summary: 'delete a named machine with the logs and snapshots of all its shards; this cannot be undone',
  examples: ['seats --confirm seats --peers a:7101 --secret-file token'],
  operands: ['machineName'],
  options: {
    machineName: nameOption({ description: 'The machine to delete.' }),
    confirm: nameOption({ description: 'The name of the machine again, to confirm that its data may be destroyed.' }),
    ...shared,
  },
  async run(settings) {
    const name = settings.machineName!;
    if (settings.confirm !== name)
      throw badOption(`nothing was deleted; to destroy all data of ${name} for good, add --confirm ${name}`);
    const deleted = await deleteMachine(await readContacts(settings, settings.workers), name);
    if (deleted === null) {
      const message = `no machine is called ${name}, so nothing was deleted; see \`machines list\``;
      throw new ScriptoriumError('CHANGE_REFUSED', message, { outcome: 'not-executed' });
    }
    const again = 'its name cannot be used again in this cluster';
    if (settings.json) printJson({ deleted: summaryOf(deleted) });
    else print(`deleted ${name} and its ${formatCounted(deleted.shards, 'shard')}; ${again}`);
    return EXIT.done;
  },
});

const setQuota = defineCommand({
  parent,
  name: 'quota',
  summary: 'limit the disk space of each shard of a named machine',
  examples: ['seats 20GiB --peers a:7101 --secret-file token', 'seats default'],
  operands: ['machineName', 'quota'],
  options: { machineName: nameOption({ description: 'The machine whose quota to set.' }), quota, ...shared },
  async run(settings) {
    const { machineName: name, quota: quotaBytes } = settings;
    await setMachineQuota(await readContacts(settings, settings.workers), name!, quotaBytes);
    if (settings.json) printJson({ name, quotaBytes });
    else if (quotaBytes === null) print(`${name} has the default quota now, which follows the free space of each disk`);
    else print(`each shard of ${name} may now take ${formatBytes(quotaBytes)} on each scribe`);
    return EXIT.done;
  },
});

export const MACHINES_COMMANDS = [list, remove, setQuota];
