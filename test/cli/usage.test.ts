/** Tests the help and wrong usage. Wrong usage must print one line without a stack, exit with 2, and do nothing. */
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { isScriptoriumError } from '../../src/base/errors.ts';
import { loadCommands } from '../../src/cli/commands/index.ts';
import { parseCommandLine } from '../../src/cli/program.ts';
import { scriptorium } from '../../src/tools/cluster/command.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { succeed } from './program.ts';

const commands = await loadCommands();

/** Runs a command in this process. Resolves to the text of `--help` or `--version`, or to a note with the exit code. */
async function runHere(...args: readonly string[]): Promise<string> {
  const parsed = parseCommandLine(commands, args, {});
  return 'text' in parsed ? parsed.text : `ran, and ended with ${await parsed.command.run(parsed.settings)}`;
}

describe('usage', () => {
  const folder = temporaryDirectory();

  test('--version prints the version', async () => {
    assert.match(await runHere('--version'), /^\d+\.\d+\.\d+$/);
  });

  test('--help lists the commands in groups, and the exit codes', async () => {
    const stdout = await succeed('--help');
    const listed = stdout.slice(stdout.indexOf('Run:'), stdout.indexOf('Help:')).match(/^(?: {2})?\S+/gm)!;
    assert.equal(
      listed.map((word) => word.trim()).join(' '),
      'Run: new dev node build scribe worker fleet Data: call state log timers deliveries Watch: status top check explain inspect verify Measure: bench tune stress ' +
        'Change: members machines snapshot archive certificate token replay upgrade-code rollback Rescue: init repair skip release unsafe-recover',
    );
    assert.match(stdout, /Exit codes: 0 done/);
  });

  test('scriptorium without a command prints the help and exits with 2', async () => {
    const { code, stdout } = await scriptorium();
    assert.equal(code, 2);
    assert.match(stdout, /Usage: scriptorium/);
  });

  test('a refused command prints one line and exits with 2', async () => {
    const { code, stdout, stderr } = await scriptorium('bench', '--dir', join(folder, 'none'));
    assert.match(
      stderr,
      /^scriptorium: BAD_OPTION: cannot make (.*none)\/scriptorium-…: the directory \1 does not exist \(see docs\/reference\/errors\.md#bad_option\)\n$/,
    );
    assert.deepEqual([code, stdout], [2, '']);
  });

  const wrong: readonly (readonly [string, readonly string[], RegExp])[] = [
    ['an unknown command', ['statsu'], /^unknown command 'statsu' \(Did you mean status\?\)$/],
    ['an unknown flag', ['status', '--pers', 'h:1'], /^unknown option '--pers' \(Did you mean --peers\?\)$/],
    ['a flag without its value', ['dev', '--dir'], /^option '--dir <directory>' argument missing$/],
    [
      'a value out of bounds',
      ['dev', '--scribe-count', '16'],
      /^--scribe-count: "16" is not a whole number from 1 to 15$/,
    ],
    [
      '--workers in place of --worker-count',
      ['dev', '--workers', '3'],
      /^dev has no --workers; use --worker-count: Number of/,
    ],
    ['--json in place of --out', ['bench', '--json=a.json'], /^bench has no --json; use --out: /],
    [
      '--scribe in place of --id',
      ['members', 'remove', '--scribe', 'c'],
      /^members remove has no --scribe; use --id: /,
    ],
    [
      '--verify always on an existing cluster',
      ['bench', '--cluster', 'f', '--verify', 'always'],
      /^--verify always needs a temporary/,
    ],
    [
      'faults on a cluster that is not a fleet',
      ['stress', '--cluster', 'f', '--faults', 'kill-all'],
      /not belong to a fleet/,
    ],
    [
      'a rate without records',
      ['stress', '--workloads', 'store', '--rate', '5'],
      /^--rate 5 is for the load of records/,
    ],
    ['a reboot without a fleet', ['stress', '--allow-reboot'], /^--allow-reboot requires --cluster to name a fleet/],
    ['an argument too many', ['status', 'now'], /^too many arguments.*$/],
    ['a settings file that is not there', ['dev', '--config', '/nowhere.toml'], /^cannot read .*nowhere\.toml.*$/],
    [
      'init without a backup',
      ['init', '--dir', 'DIR/none', '--scribe', 'a=h:1'],
      /^init restores a backup.*with --peers$/,
    ],
    [
      'peers and a cluster file',
      ['status', '--peers', 'h:1', '--cluster', 'f'],
      /^--cluster cannot be combined with --peers$/,
    ],
    ['a secret without peers', ['status', '--secret-file', 'f'], /^--secret-file requires --peers$/],
    [
      'a secret and certificates',
      ['status', '--peers', 'h:1', '--secret-file', 'f', '--tls', 'd'],
      /^--secret-file cannot be combined with --tls$/,
    ],
    ['init without scribes', ['init', '--from', 'DIR', '--dir', 'DIR/none'], /^init needs --scribe/],
    [
      'two scribes of one name',
      ['init', '--from', 'DIR', '--dir', 'DIR/none', '--scribe', 'a=h:1,a=h:2'],
      /^.*same scribeId, a$/,
    ],
    ['a scribe without a directory', ['scribe'], /^--dir is needed$/],
    ['a worker without a cluster', ['worker', '--id', 'w', '--listen', '127.0.0.1:1'], /^--peers is needed/],
    [
      'an address for the engine of `dev`',
      ['dev', '--engine', 'scriptorium-redis', '--engine-option', 'listen=a:1'],
      /chooses this address/,
    ],
    [
      'an option without its engine',
      ['worker', '--id', 'w', '--engine-option', 'users=f'],
      /^--engine-option requires --engine/,
    ],
    [
      'the name of a program as the engine',
      ['worker', '--id', 'w', '--engine', 'redis-server'],
      /install the package scriptorium-redis/,
    ],
    ['a package that is no engine', ['worker', '--id', 'w', '--engine', 'ws'], /is no EnginePackage/],
    [
      'an engine with --resp',
      ['worker', '--id', 'w', '--engine', 'scriptorium-redis', '--resp', 'a:1'],
      /address from --engine-option/,
    ],
    [
      'a worker on port 0',
      ['worker', '--peers', '127.0.0.1:2', '--id', 'w', '--listen', '127.0.0.1:0'],
      /^--listen must have a fixed port/,
    ],
    [
      'a directory whose parent does not exist',
      ['certificate', 'init', '--dir', 'DIR/none/deeper'],
      /^cannot make (.*)\/deeper: the directory \1 does not exist$/,
    ],
    ['a directory that cannot be created', ['certificate', 'init', '--dir', '/proc/none'], /^cannot make \/proc\/none/],
    ['members without a subcommand', ['members'], /^members needs one of list, add, remove, replace, quorums$/],
    ['a missing argument', ['rollback'], /^rollback needs <to>: .*version.*; for example: scriptorium rollback \d/i],
    ['a misspelt subcommand', ['members', 'lsit'], /^members needs one of .*, not lsit$/],
    [
      'a scribe on port 0',
      ['init', '--from', 'DIR', '--dir', 'DIR/none', '--scribe', 'a=127.0.0.1:0'],
      /^--scribe: "a=127.0.0.1:0" is not a scribe like a=127.0.0.1:7101$/,
    ],
    [
      'a scribe whose id would lead out of the directory',
      ['init', '--from', 'DIR', '--dir', 'DIR/none', '--scribe', '..=127.0.0.1:1'],
      /^the cluster: scribes\[0\]\.scribeId must not be \.\.$/,
    ],
    [
      'a lease that is too short',
      ['worker', '--lease-millis', '50'],
      /^--lease-millis: "50" is not 0, or a whole number from 100 to 300$/,
    ],
    [
      'a state machine that is not there',
      ['worker', '--peers', '127.0.0.1:2', '--id', 'w', '--listen', '127.0.0.1:1', '--machine', 'DIR/none.js'],
      /^--machine: there is no file .*none\.js$/,
    ],
    [
      'a disk to probe that is not there',
      ['bench', 'disk', '--dir', 'DIR/none'],
      /^cannot make (.*none)\/probe-disk-…: the directory \1 does not exist$/,
    ],
    [
      'a report in a directory that does not exist',
      ['bench', '--out', 'DIR/none/report.json'],
      /^cannot make (.*)\/report\.json: the directory \1 does not exist$/,
    ],
    [
      'one file for two reports',
      ['bench', '--out', 'same', '--html', './same'],
      /^two reports would be written to the same file/,
    ],
    [
      'a load whose batches are too large for the log',
      ['bench', '--batch', '10000', '--block-size', '1k'],
      /^--batch with --block-size: a batch takes \d+ bytes; the limit is \d+; split it$/,
    ],
    [
      '--redis without the key-value workload',
      ['bench', '--redis', '127.0.0.1:6379'],
      /^--redis requires --workload kv$/,
    ],
    ['a flag before its subcommand', ['bench', '--dir', 'DIR', 'disk'], /^--dir must come after `bench disk`$/],
    ['a compressibility above 100', ['bench', '--compressibility', '101'], /^--compressibility: .*101.* 0 to 100/],
    [
      'a tuning target with an unknown percentile',
      ['tune', '--target', 'p98<2ms'],
      /^--target: "p98<2ms" is not max-throughput, or p50, p90, p99 or p99\.9 with a time, like p99<2ms$/,
    ],
    ['members quorums without quorums', ['members', 'quorums'], /^give either --commit-quorum with --vote-quorum/],
    [
      'a vote quorum without a commit quorum',
      ['members', 'add', '--non-voter', 'h:1', '--vote-quorum', '3'],
      /^--commit-quorum and --vote-quorum must be given together$/,
    ],
    [
      'quorum sizes together with --majorities',
      ['members', 'quorums', '--commit-quorum', '2', '--vote-quorum', '3', '--majorities'],
      /^--majorities cannot be combined with --commit-quorum and --vote-quorum$/,
    ],
    [
      'a vote quorum and a commit quorum that need not overlap',
      [
        'init',
        '--from',
        'DIR',
        '--dir',
        'DIR/none',
        '--scribe',
        'a=h:1,b=h:2,c=h:3',
        '--commit-quorum',
        '1',
        '--vote-quorum',
        '2',
      ],
      /^the cluster: quorums: .*vote quorum of at least 3$/,
    ],
    ['members remove without an id', ['members', 'remove'], /^--id is needed/],
    [
      '--join in place of --peers',
      ['scribe', '--dir', 'DIR/none', '--join', 'cluster.json'],
      /^scribe has no --join; use --peers: /,
    ],
    [
      'a server with a cluster file',
      ['worker', '--cluster', 'cluster.json'],
      /^worker has no --cluster; use --peers: /,
    ],
    [
      'a repair without a cluster',
      ['archive', 'verify', 's3://backups/orders', '--repair'],
      /give --peers or --cluster/,
    ],
    ['verify without a directory or a cluster', ['verify'], /^--dir, --peers or --cluster is needed$/],
  ];
  for (const [name, args, message] of wrong)
    test(`the command line refuses ${name}`, async () => {
      const error = await runHere(...args.map((word) => word.replace('DIR', folder))).catch((thrown) => thrown);
      assert.ok(isScriptoriumError(error), String(error));
      assert.match(error.message, message);
      assert.equal(error.code, 'BAD_OPTION');
      assert.equal(existsSync(join(folder, 'none')), false);
    });

  test('--print-config shows where each setting comes from, without running the command', async () => {
    const stdout = await succeed('dev', '--worker-count', '3', '--print-config', '--dir', join(folder, 'none'));
    assert.match(stdout, /^worker-count = 3 {2}# flag$/m);
    assert.match(stdout, /^transport = "auto" {2}# default$/m);
    assert.equal(existsSync(join(folder, 'none')), false);
  });
});
