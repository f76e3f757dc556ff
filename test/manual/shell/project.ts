/** Writes the application that the manual's shell commands take for granted, with the file names that they use. */
import { randomBytes } from 'node:crypto';
import { chmodSync, mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { ALL_LIBRARIES, linkDependencies, linkPackage } from '../../cli/document-programs.ts';
import { ROOT } from '../../harness/root.ts';
import { writeTree } from '../../harness/temporary.ts';
import { MANUAL } from '../pages.ts';
import { fileOn } from '../snippets.ts';

const IMPORTS = `
  import { defineMachine } from 'scriptorium/machine';
  import * as z from 'zod';
  const Claim = z.object({ seat: z.string(), user: z.string() });`;

/** Has every command, event and part of the state that the manual's examples name. Its timer always fails. */
const SEATS = `${IMPORTS}
  export default defineMachine({
    name: 'seats',
    version: 1,
    settings: z.object({ priceCents: z.number().default(500) }),
    state: () => ({ holders: new Map(), seats: [], accounts: [], users: { 'ann@example.org': { holds: ['Z9'] } } }),
    events: { holds: Claim, held: Claim },
    timers: (command) => ({ remind: command(z.string(), () => { throw new Error('no address'); }) }),
    commands: (command) => ({
      hold: command(Claim, ({ holders }, claim, context) => {
        holders.set(claim.seat, claim.user);
        context.emit('holds', claim);
        context.emit('held', claim);
      }),
      take: command(z.string(), ({ holders }, seat) => holders.delete(seat)),
      remindAll: command(z.number(), (_state, count, context) => {
        for (let timer = 0; timer < count; timer++) context.after(1, 'remind', 'ann');
      }),
    }),
    queries: (query) => ({ view: query(({ holders }) => Object.fromEntries(holders)) }),
  });`;

/** Rejects every event that it receives, so that its deliveries get stuck. */
const BILLING = `${IMPORTS}
  export default defineMachine({
    name: 'billing',
    state: () => ({}),
    commands: (command) => ({ charge: command(Claim, () => { throw new Error('no card'); }) }),
    queries: (query) => ({ owed: query(z.string(), () => 0) }),
  });`;

/** The tutorial's server without HTTP. ARCHIVE and SHARDS in its environment turn those features on. */
const SERVER = `
  import { startNode } from 'scriptorium';
  import billing from '../billing.js';
  import seats from '../seats.js';

  const { ADDRESS, PEERS, SECRET, ARCHIVE, ARCHIVE_KEY, SHARDS, ELECTION_MILLIS } = process.env;
  const receives = [{ from: 'seats', event: 'held', command: 'charge' }];
  const node = await startNode({
    machine: seats,
    machines: SHARDS && { seats: { machine: seats, shards: 4 }, billing: { machine: billing, receives } },
    archive: ARCHIVE && { url: ARCHIVE, keyFile: ARCHIVE_KEY },
    directory: 'data',
    address: ADDRESS,
    peers: PEERS.split(','),
    secret: SECRET,
    electionTimeoutMillis: Number(ELECTION_MILLIS),
  });
  process.once('SIGTERM', () => node.stop());`;

const NAMES_OF_SEATS = ['seats.js', 'seats.ts', 'machine.js', 'machine.ts', 'shop.js', 'old.js', 'new.js'];
const ledgerFile = (name: string): string => readFileSync(join(ROOT, 'examples', 'ledger', name), 'utf8');

const FILES = {
  ...Object.fromEntries(NAMES_OF_SEATS.map((name) => [name, SEATS])),
  'seats-2.js': SEATS.replace('version: 1,', 'version: 2, migrations: { 2: (old) => old },'),
  'billing.js': BILLING,
  'dist/server.js': SERVER,
  'ledger.ts': ledgerFile('ledger.ts'),
  'calls.ts': ledgerFile('calls.ts'),
  'counter.ts': fileOn('guides/batch-size.md', 'counter.ts'),
  'shop.ts': fileOn('guides/settings.md', 'shop.ts'),
  'entries.mjs': /^```js\n(\/\/ entries\.mjs\n.*?)^```$/ms.exec(MANUAL.get('guides/back-up-and-restore.md')!)![1]!,
  secret: randomBytes(32).toString('hex'),
};

/** Returns a folder with the installed packages, and with a copy of the application in a subfolder for each host. */
export function writeProject(hosts: readonly string[]): string {
  const copies = hosts.flatMap((host) => Object.entries(FILES).map(([name, text]) => [join(host, name), text]));
  const folder = writeTree({ ...Object.fromEntries(copies), 'package.json': '{ "type": "module" }' });
  linkPackage(folder);
  linkDependencies(folder, ALL_LIBRARIES);
  for (const host of hosts) {
    chmodSync(join(folder, host, 'secret'), 0o600);
    for (const path of ['etc/scriptorium', 'mnt/disk', 'mnt/nvme', 'secret', 'var/lib/scriptorium'])
      mkdirSync(join(folder, host, 'root', path), { recursive: true });
  }
  return folder;
}
