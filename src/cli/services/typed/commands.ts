/**
 * `scriptorium call`: runs a command or query of a typed state machine. The result goes to standard output, and all
 * other messages go to standard error.
 */

import { type MachineType, machineClient } from '../../../apps/typed/client/machine-client.ts';
import { describeMachine } from '../../../apps/typed/client/outcomes.ts';
import { keyOfCall } from '../../../apps/typed/client/routing.ts';
import type { MachineDescription } from '../../../apps/typed/format/calls.ts';
import { isRefusal } from '../../../apps/typed/format/refusal.ts';
import { isScriptoriumError } from '../../../base/errors.ts';
import { nearest } from '../../../base/options.ts';
import { shardOf } from '../../../base/shard-of.ts';
import { defineCommand, EXIT } from '../../command.ts';
import { contactsIn } from '../../options/cluster-contacts.ts';
import { badOption, choice, type Settings, text, toggle } from '../../options/options.ts';
import { keyedShard, labelsIn, shardContacts } from '../../options/shards.ts';
import { note, print, printAll, printable } from '../../output.ts';
import { connectTo, DEADLINE_MILLIS } from '../logs/reach-logs.ts';
import { valueToJson } from './json.ts';

const anyText = (placeholder: string) => text({ placeholder, rule: 'not empty', test: (value) => value !== '' });

const options = {
  handler: anyText('name')({ description: 'Name of the command or query.' }),
  input: anyText('json')({ description: 'Input of the command or query as JSON, if it takes any.' }),
  idempotencyKey: anyText('key')({
    description: 'Only the first command with this key takes effect; later ones get its result.',
  }),
  idempotencyScope: anyText('scope')({
    description: 'Scope of the idempotency key, such as a tenant. Equal keys in two scopes are different keys.',
  }),
  key: anyText('key')({
    description:
      "With --shard and the name of a machine: the key that picks the shard. Not needed if the machine's `shardKeys` find it in the input.",
  }),
  watch: toggle({ description: 'Print the answer of a query, and print it again whenever it changes.' }),
  as: choice({
    description: 'Which one to call if a command and a query have the same name.',
    defaultValue: 'either',
    choices: ['either', 'command', 'query'],
  }),
  ...shardContacts,
  shard: keyedShard,
};

function parseInput(json: string | undefined): unknown {
  try {
    return json === undefined ? undefined : JSON.parse(json);
  } catch (error) {
    const why = printable((error as Error).message);
    throw badOption(`the input is not JSON (${why}); quote it for the shell, like '{"seat":"A1"}' or '"text"'`);
  }
}

/**
 * Decides whether the name on the command line is a command or a query. Throws BAD_OPTION if the name could be either,
 * if the machine has no handler of that name, or if a flag does not apply to that kind of handler.
 */
function kindOf(machine: MachineDescription, settings: Settings<typeof options>): 'command' | 'query' {
  const { handler: name = '', as, watch, idempotencyKey } = settings;
  const isCommand = machine.commands.includes(name) && as !== 'query' && !watch;
  const isQuery = machine.queries.includes(name) && as !== 'command' && idempotencyKey === undefined;
  if (isCommand && isQuery) throw badOption(`${name} is both a command and a query; add --as command or --as query`);
  if (isCommand || isQuery) return isCommand ? 'command' : 'query';
  const [commands, queries] = [machine.commands, machine.queries].map((names) => names.join(', ') || 'none');
  const all = [...machine.commands, ...machine.queries];
  const problem = all.includes(name)
    ? `a flag does not apply to ${name}: --watch is only for queries, and --idempotency-key is only for commands`
    : `${machine.name} has no command or query ${name}${nearest(name, all)}`;
  throw badOption(printable(`${problem}; commands: ${commands}; queries: ${queries}`));
}

const NOT_TYPED = 'which was not made by defineMachine: nothing was done';

/** Returns the label of the shard that gets the call. If `--shard` names a machine, the call's key picks the shard. */
async function shardFor(settings: Settings<typeof options>, input: unknown): Promise<string | undefined> {
  const { shard: name, handler = '' } = settings;
  if (name === undefined || name.includes('/')) {
    if (settings.key === undefined) return name;
    throw badOption('--key picks one shard of a machine, so give --shard the name of that machine, like seats');
  }
  const labels = await labelsIn((await contactsIn(settings)).contacts, name);
  if (labels.length === 1) return name;
  const key = settings.key ?? keyOfCall(await describeAny(settings, labels), handler, input);
  if (key !== null) return labels[shardOf(key, labels.length)];
  const problem = `the machine ${name} has ${labels.length} shards, and its \`shardKeys\` give ${handler} no key`;
  throw badOption(printable(`${problem}; add --key, or name one of ${labels[0]} to ${labels.at(-1)}`));
}

/** Asks one shard after the other, so that a shard that has halted does not fail the calls to the others. */
async function describeAny(
  settings: Settings<typeof options>,
  [shard, ...others]: readonly string[],
): Promise<MachineDescription> {
  try {
    await using client = await connectTo({ ...settings, shard }, NOT_TYPED);
    return await describeMachine(client, { deadlineMillis: DEADLINE_MILLIS });
  } catch (error) {
    if (others.length === 0 || !isScriptoriumError(error) || error.code !== 'HALTED') throw error;
    return await describeAny(settings, others);
  }
}

export const call = defineCommand({
  name: 'call',
  examples: [`hold '{"seat":"A1","user":"ann"}' --idempotency-key order-7`, 'view --watch'],
  operands: ['handler'],
  optionalOperand: 'input',
  options,
  async run(settings) {
    const name = settings.handler!;
    const input = parseInput(settings.input);
    const { idempotencyKey, idempotencyScope } = settings;
    if (idempotencyScope !== undefined && idempotencyKey === undefined)
      throw badOption('--idempotency-scope needs --idempotency-key; add the key, or leave out the scope');
    const deadlineMillis = DEADLINE_MILLIS;
    await using client = await connectTo({ ...settings, shard: await shardFor(settings, input) }, NOT_TYPED);
    const kind = kindOf(await describeMachine(client, { deadlineMillis }), settings);
    const { commands, queries, watch } = machineClient<MachineType>(client);
    try {
      if (settings.watch) {
        const answers = (signal: AbortSignal) => watch[name]!(input, { signal });
        await printAll(process.stdout, answers, (answer) => [Buffer.from(`${valueToJson(answer)}\n`)]);
        return EXIT.done;
      }
      const result = await (kind === 'query'
        ? queries[name]!(input, { deadlineMillis })
        : commands[name]!(input, { deadlineMillis, idempotencyKey, idempotencyScope }));
      if (result !== undefined) print(valueToJson(result, process.stdout.isTTY ? 2 : 0));
      return EXIT.done;
    } catch (error) {
      if (!isRefusal(error)) throw error;
      const data = error.data === undefined ? '' : ` ${valueToJson(error.data)}`;
      note(`scriptorium: refused: ${printable(error.code)}${data}`);
      return EXIT.refusedCall;
    }
  },
});
