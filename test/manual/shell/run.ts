/**
 * Runs scripts that follow the manual, on hosts that are network namespaces. The hosts have the manual's names and
 * addresses, so its commands run as they are printed. prelude.sh has the functions that a script may call.
 */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { sh } from '../../../src/tools/fleet/shell.ts';
import { TIED } from '../../e2e/fleet/shell.ts';
import { Network } from '../../e2e/hosts/network.ts';
import { blockOn, REFERENCE, SOURCES } from './blocks.ts';
import { writeProject } from './project.ts';

/** The names of the hosts 10.0.0.1, 10.0.0.2 and so on. A script starts on the first host. */
const HOSTS = [
  ['a', 'w1', 's-0.s', 'shop.svc', 'shop.default.svc'],
  ['b', 'w2', 's-1.s', 'shop.svc', 'shop.default.svc'],
  ['c', 'w3', 's-2.s', 'shop.svc', 'shop.default.svc'],
  ['d'],
  ['e'],
] as const;

/** The manual waits in endless loops. Killing the script lets the failure show what was printed. */
const TIMEOUT_MILLIS = 1_080_000;
const SHOWN_CHARACTERS = 1500;

/**
 * Makes the two changes that every block needs. The hosts share a file system, so absolute paths move into each host's
 * folder. The hosts cannot reach a registry, so they get linked packages in place of `npm install`.
 */
function forTestHosts(block: string): string {
  const changed = block
    .replaceAll('/var/lib/shop', 'data')
    .replaceAll(/(?<=[ :])\/(?=(?:data|etc|mnt|new|secret|var)\b)/g, 'root/')
    .replaceAll(/^npm install .*\n/gm, '');
  assert.doesNotMatch(changed, /[ :=<>"']\/\w/, 'a block runs as root, so it must not name a path of the real host');
  return changed.trimEnd();
}

/** Runs a script, and fails with the end of its output unless it succeeds. This process must have called `isolate`. */
export async function runScript(script: string): Promise<void> {
  const commands = script.replaceAll(REFERENCE, (_, page, words) => sh`block ${forTestHosts(blockOn(page, words))}`);
  const folder = writeProject(HOSTS.map(([name]) => name));
  const network = new Network('IPv4');
  for (const at of HOSTS.keys()) network.add(at + 1);
  const names = HOSTS.map((names, at) => `10.0.0.${at + 1} ${names.join(' ')}\n`).join('');
  for (const at of HOSTS.keys()) appendFileSync(`/etc/netns/vm${at + 1}/hosts`, `127.0.0.1 localhost\n${names}`);
  const PATH = [`${folder}/node_modules/.bin`, dirname(process.execPath), process.env.PATH].join(':');
  // All processes in a namespace for process ids end with the first one, so no server outlives its script.
  const contained = [...TIED, ...network.on(1), 'unshare', '--pid', '--kill-child', '--mount-proc'];
  const shell = spawn('setpriv', [...contained, 'bash', '-c', `exec 2>&1\n${commands}`], {
    cwd: join(folder, 'a'),
    env: { PATH, HOME: folder, TMPDIR: folder, BASH_ENV: join(SOURCES, 'prelude.sh') },
    timeout: TIMEOUT_MILLIS,
    killSignal: 'SIGKILL',
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  let printed = '';
  shell.stdout.setEncoding('utf8').on('data', (text: string) => {
    printed += text;
  });
  const [code] = await once(shell, 'close');
  network.remove();
  console.log(printed);
  assert.ok(code === 0, `the script has ended with ${code}, after:\n${printed.slice(-SHOWN_CHARACTERS)}`);
}
