/** Checks the rules that hold for all commands of the command line, by parsing arguments without running anything. */

import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { fullNameOf, tableOf } from '../../src/cli/command.ts';
import { loadCommands } from '../../src/cli/commands/index.ts';
import { dashed, variable } from '../../src/cli/options/settings.ts';
import { clusterOptions } from '../../src/cli/options/shared.ts';
import { parseCommandLine, parseFlags } from '../../src/cli/program.ts';
import { ROOT } from '../harness/root.ts';
import { commandLinesIn } from './document-programs.ts';

const commands = await loadCommands();
const flags = commands.flatMap((command) =>
  Object.entries(command.options).map(([name, option]) => ({ command, name, option })),
);

function examplesInHelp(name: string): readonly string[][] {
  const help = parseCommandLine(commands, [...name.split(' '), '--help'], {});
  assert.ok('text' in help);
  const examples = commandLinesIn(help.text.split('\nExamples:\n')[1] ?? '');
  assert.ok(examples.length > 0, `${name} has no example`);
  return examples;
}

test('the help of every command has examples that the parser accepts', () => {
  for (const command of commands) {
    if (command.parent !== undefined) examplesInHelp(command.parent);
    for (const args of examplesInHelp(fullNameOf(command))) {
      const parsed = parseCommandLine(commands, args, {});
      assert.equal('command' in parsed && parsed.command, command, args.join(' '));
    }
  }
});

test('a flag takes the same kind of value in all commands', () => {
  const kinds = new Map<string, string>();
  for (const { command, name, option } of flags) {
    const kind = option.placeholder.replace(',…', ''); // `bench` measures several values in turn
    assert.equal(kind, kinds.get(name) ?? kind, `${fullNameOf(command)} --${dashed(name)}`);
    kinds.set(name, kind);
  }
});

test('every command names a cluster in the same two ways, with the same options', () => {
  const all = Object.keys(clusterOptions);
  const without = (...names: string[]) => all.filter((name) => !names.includes(name));
  const expectedOf = (name: string): readonly string[] => {
    // A server forms and joins clusters, which a cluster file cannot describe.
    if (['node', 'scribe', 'worker'].includes(name)) return without('cluster');
    if (name === 'certificate from-secret') return without('cluster', 'tls');
    return all;
  };
  // These commands contact no server through the cluster file. They only work on the files that lie beside it.
  const worksOnFiles = (name: string) => /^(fleet |certificate (?!init|require|from-secret))/.test(name);
  const naming = commands.filter(({ options }) => all.some((name) => name in options));
  for (const command of naming) {
    const name = fullNameOf(command);
    const shared = Object.entries(clusterOptions).filter(([flag, option]) => command.options[flag] === option);
    assert.deepEqual(
      shared.map(([flag]) => flag),
      worksOnFiles(name) ? [] : expectedOf(name),
      name,
    );
  }
  for (const name of ['scribe', 'worker', 'status', 'bench', 'tune', 'stress', 'verify', 'replay', 'members add'])
    assert.ok(naming.map(fullNameOf).includes(name), name);
  assert.deepEqual(
    flags.filter(({ name }) => ['scribes', 'clusterId', 'join'].includes(name)),
    [],
  );
});

test('a command ignores environment variables of other commands, of no command, and of Kubernetes', () => {
  const ofServices = ['SCRIPTORIUM', ...commands.map((command) => `SCRIPTORIUM_${command.name.toUpperCase()}`)].flatMap(
    (service) => ['PORT', 'SERVICE_HOST', 'SERVICE_PORT', 'PORT_7101_TCP'].map((end) => `${service}_${end}`),
  );
  const unnamed = flags.map(({ name }) => `SCRIPTORIUM_${dashed(name).replaceAll('-', '_').toUpperCase()}`);
  for (const command of commands) {
    const ofOthers = flags.flatMap((it) => (it.command === command ? [] : variable(tableOf(it.command), it.name)));
    const environment = Object.fromEntries([...ofServices, ...unnamed, ...ofOthers].map((name) => [name, '1']));
    const args = examplesInHelp(fullNameOf(command))[0]!;
    assert.deepEqual(parseCommandLine(commands, args, environment), parseCommandLine(commands, args, {}));
  }
});

test('a command reads its own environment variables, as the systemd units set them', () => {
  const environment = { SCRIPTORIUM_WORKER_LISTEN: 'h:7120', SCRIPTORIUM_MEMBERS_LIST_CLUSTER: 'other.json' };
  const worker = parseCommandLine(commands, ['worker', '--id', 'w1'], environment);
  assert.equal('settings' in worker && worker.settings.listen, 'h:7120');
  const members = parseCommandLine(commands, ['members', 'list'], environment);
  assert.equal('settings' in members && members.settings.cluster, 'other.json');
});

test('the documents and the systemd units use only commands and flags that exist', () => {
  const filesIn = (folder: string, ending: string): string[] =>
    readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' })
      .filter((name) => name.endsWith(ending))
      .map((name) => join(folder, name));
  const scripts = /^ *```sh\n(.*?)^ *```$|^ExecStart=(.*?)$/gms;
  const lines = ['README.md', ...filesIn('docs', '.md'), ...filesIn('packaging', '.service')].flatMap((file) =>
    [...readFileSync(join(ROOT, file), 'utf8').matchAll(scripts)]
      .flatMap(([, block, unit]) => commandLinesIn(block ?? unit!))
      .map((args) => ({ file, args })),
  );
  const refused = lines.flatMap(({ file, args }) => {
    try {
      parseFlags(commands, args);
      return [];
    } catch (error) {
      return `${file}: ${args.join(' ')}: ${error}`;
    }
  });
  assert.deepEqual(refused, []);
  assert.ok(lines.length > 40, `only ${lines.length} command lines were found`);
});
