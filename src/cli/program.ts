/**
 * Parses the command line for command-line.ts. It runs no command and prints nothing. This is the only file that uses
 * the npm package `commander`.
 */
import { Command as CommanderCommand, CommanderError, Option as CommanderOption } from 'commander';
import { VERSION } from '../base/version.ts';
import { type Command, EXIT, fullNameOf, tableOf } from './command.ts';
import { FIRST_WORDS } from './commands/index.ts';
import { badOption, type Options, type Settings } from './options/options.ts';
import { dashed, resolveSettings } from './options/settings.ts';

const EPILOGUE = `
Run \`scriptorium COMMAND --help\` for the flags of a command and an example.
Settings, in order of precedence: a flag (worker --listen), its environment
  variable (SCRIPTORIUM_WORKER_LISTEN), the --config file, the default.
Exit codes: 0 done, 1 failed, 2 wrong usage, 3 refused data,
  4 environment (port, disk, network), 5 ran and found something wrong,
  6 the state machine refused the call, 7 too noisy to tell.`;

/** Maps a flag that users often guess to the option that they probably mean. Used in the error for an unknown flag. */
const MEANT: readonly (readonly [flag: string, option: string])[] = [
  ['--workers', 'workerCount'],
  ['--scribes', 'scribeCount'],
  ['--scribes', 'peers'],
  ['--join', 'peers'],
  ['--cluster', 'peers'],
  ['--max-lease-millis', 'leaseMillis'],
  ['--scribe', 'id'],
  ['--tls', 'certificates'],
  ['--json', 'out'],
  ['--report', 'out'],
  ['--out', 'outDir'],
  ['--against', 'baseline'],
  ['--minutes', 'seconds'],
  ['--running', 'cluster'],
];

/** Text to print instead of running a command, such as the help, and the exit code that goes with it. */
export interface Printout {
  readonly text: string;
  readonly exitCode: number;
}

export interface GivenFlags {
  readonly command: Command;
  readonly flags: Readonly<Record<string, unknown>> & { readonly config?: string; readonly printConfig?: boolean };
}

const examplesOf = (command: Command): readonly string[] =>
  command.examples.map((example) => `scriptorium ${fullNameOf(command)} ${example}`.trimEnd());

const examplesHelp = (commands: readonly Command[]): string =>
  ['\nExamples:', ...commands.flatMap(examplesOf)].join('\n  ');

/**
 * If `MEANT` lists the unknown flag in `error`, returns an error that suggests the intended flag. Commander itself
 * suggests only similar spellings.
 */
function withMeantFlag(error: CommanderError, command: Command): Error {
  const [, given = ''] = /unknown option '([\w-]+)/.exec(error.message) ?? [];
  if (given === '--shard' && command.parent === 'members')
    return badOption(`${fullNameOf(command)} has no --shard: all shards have the same scribes, and follow each change`);
  const meant = MEANT.find(([flag, option]) => flag === given && option in command.options)?.[1] ?? '';
  const option = command.options[meant];
  if (option === undefined) return error;
  return badOption(`${fullNameOf(command)} has no ${given}; use --${dashed(meant)}: ${option.description}`);
}

/** Adds the description and an example to the error for a missing argument. Commander only names the argument. */
function withMeaning(error: CommanderError, command: Command): Error {
  const name = command.operands?.find((operand) => error.message.includes(`'${dashed(operand)}'`));
  if (name === undefined) return error;
  const meaning = command.options[name]!.description.replace(/\.$/, '');
  return badOption(
    `${fullNameOf(command)} needs <${dashed(name)}>: ${meaning}; for example: ${examplesOf(command)[0]}`,
  );
}

/**
 * Declares the arguments and flags of `command` to commander. `chosen` is called if the command line names `command`.
 */
function declareCommand(added: CommanderCommand, command: Command, chosen: (given: GivenFlags) => void): void {
  const { options, operands: needed = [], optionalOperand } = command;
  const operands = optionalOperand === undefined ? needed : [...needed, optionalOperand];
  added
    .allowExcessArguments(false)
    .addHelpText('after', examplesHelp([command]))
    .exitOverride((error) => {
      throw error.code === 'commander.missingArgument' ? withMeaning(error, command) : withMeantFlag(error, command);
    });
  for (const name of operands) {
    const { kind, description } = options[name]!;
    const shown = `${dashed(name)}${kind === 'list' ? '...' : ''}`;
    added.argument(name === optionalOperand ? `[${shown}]` : `<${shown}>`, description);
  }
  const groups = Object.entries(command.groups ?? {});
  for (const name of new Set([...groups.flatMap(([, names]) => names), ...Object.keys(options)])) {
    if (operands.includes(name)) continue;
    const option = options[name]!;
    const [heading] = groups.find(([, names]) => names.includes(name)) ?? [];
    const value = option.placeholder === '' ? '' : ` <${option.placeholder}>`;
    const declared = new CommanderOption(`--${dashed(name)}${value}`, option.description);
    if (option.kind === 'list')
      declared.argParser((given: string, before: readonly string[] | undefined) => [...(before ?? []), given]);
    added.addOption(heading === undefined ? declared : declared.helpGroup(heading));
  }
  added
    .option('--config <file>', 'Settings file (TOML); also SCRIPTORIUM_CONFIG.')
    .option('--print-config', 'Print every setting and its source, then exit.')
    .action((...given: unknown[]) => {
      const named = Object.fromEntries(operands.map((name, at) => [name, given[at]]));
      chosen({ command, flags: { ...(given[operands.length] as GivenFlags['flags']), ...named } });
    });
}

/**
 * Declares a word such as `members` that only groups the subcommands in `commands`. Using the word without a subcommand
 * is an error that lists the subcommands.
 */
function declareParent(added: CommanderCommand, commands: readonly Command[]): void {
  added.addHelpText('after', examplesHelp(commands));
  added.allowExcessArguments(true).action(() => {
    const names = commands.map((command) => command.name).join(', ');
    const [given] = added.args;
    throw badOption(`${added.name()} needs one of ${names}${given === undefined ? '' : `, not ${given}`}`);
  });
}

/**
 * Finds the command and the flags in `args`, which are the arguments after the script's name. Throws BAD_OPTION for an
 * unknown command or flag.
 */
export function parseFlags(commands: readonly Command[], args: readonly string[]): GivenFlags | Printout {
  let text = '';
  let given: GivenFlags | undefined;
  const program = new CommanderCommand('scriptorium')
    .description('A replicated log: scribes keep it, workers run the state machine.')
    .version(VERSION)
    .enablePositionalOptions() // otherwise `bench` would take the flags of `bench compare`
    .addHelpText('after', EPILOGUE)
    .configureHelp({ subcommandTerm: (command) => command.name() })
    // Make commander throw its errors instead of printing them, so that command-line.ts prints all in one format.
    .exitOverride()
    .configureOutput({ writeOut: (piece) => (text += piece), writeErr: () => {}, outputError: () => {} });
  const choose = (chosen: GivenFlags) => (given = chosen);
  // If the first argument is a known word, declare only that word's commands. Otherwise declare all, for the help.
  const called = FIRST_WORDS.filter(({ word }) => word === args[0]);
  for (const { heading, word, summary, hidden = false } of called.length > 0 ? called : FIRST_WORDS) {
    const added = program.commandsGroup(heading).command(word, { hidden }).description(summary);
    // A command can be a parent too: `bench` and `bench compare`.
    const own = commands.find((command) => fullNameOf(command) === word);
    const children = commands.filter(({ parent }) => parent === word);
    if (own === undefined) declareParent(added, children);
    else declareCommand(added, own, choose);
    added.hook('preSubcommand', (_, child) => {
      const [flag] = Object.keys(added.opts());
      if (flag !== undefined) throw badOption(`--${dashed(flag)} must come after \`${word} ${child.name()}\``);
    });
    for (const child of children)
      declareCommand(added.command(child.name).description(child.summary ?? ''), child, choose);
  }
  program.commandsGroup('Help:').helpCommand(true);
  try {
    program.parse(args.length === 0 ? ['--help'] : args, { from: 'user' });
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error;
    if (error.code === 'commander.help' && error.exitCode !== 0) throw badOption(`unknown command '${args[1]}'`);
    if (error.exitCode !== 0) throw badOption(error.message.replace(/^error: /, '').replaceAll('\n', ' '));
  }
  return given ?? { text: text.trimEnd(), exitCode: args.length === 0 ? EXIT.usage : EXIT.done };
}

/** Finds the command and the values of all its options. Throws BAD_OPTION. */
export function parseCommandLine(
  commands: readonly Command[],
  args: readonly string[],
  environment: NodeJS.ProcessEnv,
): { readonly command: Command; readonly settings: Settings<Options> } | Printout {
  const parsed = parseFlags(commands, args);
  if ('text' in parsed) return parsed;
  const { command, flags } = parsed;
  const { settings, origins } = resolveSettings(command.options, {
    command: tableOf(command),
    tables: [...FIRST_WORDS.filter((entry) => 'command' in entry).map(({ word }) => word), ...commands.map(tableOf)],
    flags,
    environment,
    file: flags.config ?? environment.SCRIPTORIUM_CONFIG,
  });
  if (flags.printConfig !== true) return { command, settings };
  const lines = Object.entries(settings).map(
    ([name, value]) => `${dashed(name)} = ${JSON.stringify(value) ?? 'unset'}  # ${origins[name]}`,
  );
  return { text: lines.join('\n'), exitCode: EXIT.done };
}
