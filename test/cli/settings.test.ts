/**
 * Tests how the settings of a command are read from flags, environment variables and a file. Each refusal must name
 * the place that the user has to correct.
 */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { parseArgs } from 'node:util';
import { addresses, choice, identifier, integer, scribeList, toggle } from '../../src/cli/options/options.ts';
import { flagsOfRoles, serverFlags, serverSettingsIn } from '../../src/cli/options/server-options.ts';
import { dashed, resolveSettings, variable } from '../../src/cli/options/settings.ts';
import { MAX_LEASE_MILLIS, MIN_LEASE_MILLIS, workerTiming } from '../../src/core/timing.ts';
import { flagsFor, SERVER_OPTIONS, type ServerSettings, settingsFor } from '../../src/embed/server-options.ts';
import { temporaryDirectory } from '../harness/temporary.ts';

const options = {
  basePort: integer({ description: 'First port.', defaultValue: 7000, minimum: 1, maximum: 65_535, unit: 'port' }),
  id: identifier({ description: 'Id.' }),
  json: toggle({ description: 'JSON.' }),
  scribe: scribeList({ description: 'Scribes.' }),
  scribes: addresses({ description: 'Addresses.' }),
  transport: choice({ description: 'Transport.', defaultValue: 'auto', choices: ['auto', 'ws'] }),
};

const folder = temporaryDirectory();
let files = 0;
const file = (text: string): string => {
  files += 1;
  const path = join(folder, `${files}-settings.toml`);
  writeFileSync(path, text);
  return path;
};

const resolve = (
  from: { flags?: Record<string, unknown>; environment?: Record<string, string>; file?: string } = {},
): ReturnType<typeof resolveSettings<typeof options>> =>
  resolveSettings(options, {
    command: 'dev',
    tables: ['dev', 'worker'],
    flags: from.flags ?? {},
    environment: from.environment ?? {},
    file: from.file,
  });

describe('settings', () => {
  test("the names of a flag and of its environment variable follow from the option's name", () => {
    assert.equal(dashed('electionTimeoutMinMillis'), 'election-timeout-min-millis');
    assert.equal(variable('dev', 'basePort'), 'SCRIPTORIUM_DEV_BASE_PORT');
  });

  test('flags win over variables, variables over the file, the file over defaults', () => {
    const path = file('[dev]\nbase-port = 1\nid = "file"\ntransport = "ws"\n[worker]\nanything = 1\n');
    const environment = { SCRIPTORIUM_DEV_BASE_PORT: '2', SCRIPTORIUM_DEV_ID: 'variable' };
    const { settings, origins } = resolve({ flags: { basePort: '3' }, environment, file: path });
    assert.equal(settings.basePort, 3);
    assert.equal(settings.id, 'variable');
    assert.equal(settings.transport, 'ws');
    assert.equal(settings.json, false);
    assert.deepEqual(origins, {
      basePort: 'flag',
      id: 'SCRIPTORIUM_DEV_ID',
      transport: path,
      json: 'default',
      scribe: 'default',
      scribes: 'default',
    });
  });

  test('a list may be repeated, separated by commas, or an array', () => {
    assert.deepEqual(resolve({ flags: { scribe: ['a=h:1', 'b=h:2,c=h:3'] } }).settings.scribe, [
      'a=h:1',
      'b=h:2',
      'c=h:3',
    ]);
    assert.deepEqual(resolve({ environment: { SCRIPTORIUM_DEV_SCRIBES: 'h:1,h:2' } }).settings.scribes, ['h:1', 'h:2']);
    assert.deepEqual(resolve({ file: file('[dev]\nscribes = ["h:1"]\n') }).settings.scribes, ['h:1']);
  });

  test('the lease flag has the same bounds as the lease option of the API', () => {
    const option = serverFlags('leaseMillis').leaseMillis!;
    assert.match(option.description, new RegExp(`at least ${MIN_LEASE_MILLIS}\\..* \\(0 to ${MAX_LEASE_MILLIS} `));
    const { leaseMillis } = workerTiming({ leaseMillis: MAX_LEASE_MILLIS });
    assert.equal(option.parse(`${leaseMillis}`), MAX_LEASE_MILLIS);
    assert.throws(() => option.parse(`${MAX_LEASE_MILLIS + 1}`), /whole number/);
  });

  test('each option of a server becomes a flag, which gives the same option again', () => {
    const settings: Required<ServerSettings> = {
      neverForm: true,
      segmentBytes: 2 ** 25,
      allowBuffered: true,
      writeMode: 'dsync',
      blocksInFlight: 2,
      maxBlockBytes: 2 ** 17,
      lingerMicros: 3,
      maxUnarchivedBytes: 2 ** 21,
      maxLocalBytes: 2 ** 22,
      snapshotLogBytes: 0,
      retainLogBytes: 2 ** 23,
      retainLogMillis: 7_200_000,
      maxBatchBytes: 5000,
      maxBatchesInFlight: 4,
      flushing: { flushBytes: 5 },
      electionTimeoutMillis: 600,
      heartbeatMillis: 70,
      leaseMillis: 200,
      zone: 'east',
      leaderZone: 'west',
      spares: ['a:1', 'b:2'],
      replaceAfterMillis: 8000,
      transport: 'ws',
    };
    for (const [name, { rule }] of Object.entries(SERVER_OPTIONS))
      assert.ok(rule.accepts(Reflect.get(settings, name)), name);
    for (const role of ['scribe', 'worker'] as const) {
      const flags = Object.entries(flagsOfRoles(role));
      const types = flags.map(([name, { kind }]) => [dashed(name), { type: kind === 'switch' ? 'boolean' : 'string' }]);
      const { values } = parseArgs({ args: flagsFor(role, settings), options: Object.fromEntries(types) });
      const parsed = flags.map(([name, flag]) => [name, flag.parse(Reflect.get(values, dashed(name)))]);
      assert.deepEqual(serverSettingsIn(Object.fromEntries(parsed)), settingsFor(role, settings));
    }
  });

  const refusals: readonly (readonly [string, Parameters<typeof resolve>[0], RegExp])[] = [
    [
      'a number above its bound',
      { flags: { basePort: '65536' } },
      /^--base-port: "65536" is not a whole number from 1 to 65535$/,
    ],
    [
      'a number with a unit',
      { environment: { SCRIPTORIUM_DEV_BASE_PORT: '1k' } },
      /^SCRIPTORIUM_DEV_BASE_PORT: "1k" is not a whole number/,
    ],
    ['an empty variable', { environment: { SCRIPTORIUM_DEV_BASE_PORT: '' } }, /is not a whole number/],
    ['a fraction in the file', { file: file('[dev]\nbase-port = 1.5\n') }, /settings\.toml: base-port: 1\.5 is not/],
    [
      'a word that is not among the choices',
      { flags: { transport: 'udp' } },
      /^--transport: "udp" is not one of auto, ws$/,
    ],
    [
      'an address without a port',
      { flags: { scribes: ['localhost'] } },
      /^--scribes: "localhost" is not an address like/,
    ],
    ['a port above 65535', { flags: { scribes: ['h:99999'] } }, /is not an address/],
    ['a scribe without an id', { flags: { scribe: ['=h:1'] } }, /is not a scribe like a=127/],
    ['an id with a slash', { flags: { id: '../x' } }, /^--id: "..\/x" is not an id/],
    ['an id that is too long', { flags: { id: 'x'.repeat(65) } }, /is not an id/],
    [
      'a switch that is neither true nor false',
      { environment: { SCRIPTORIUM_DEV_JSON: 'maybe' } },
      /is not true or false/,
    ],
  ];
  for (const [name, from, message] of refusals)
    test(`the parser refuses ${name}`, () => {
      assert.throws(() => resolve(from), { code: 'BAD_OPTION', message });
    });

  const badFiles: readonly (readonly [string, string, RegExp])[] = [
    [
      'an unknown key, and suggests the nearest key',
      '[dev]\nbase-prot = 1\n',
      /unknown key "base-prot" in \[dev\] \(nearest: base-port\)/,
    ],
    ['an unknown key, and suggests nothing if no key is near', '[dev]\nzzzz = 1\n', /unknown key "zzzz" in \[dev\]$/],
    [
      'an unknown table, and suggests the nearest table',
      '[wrker]\n',
      /unknown table or key "wrker" \(nearest: worker\)/,
    ],
    ['a key outside a table', 'dev = 1\n', /"dev" must be a table/],
    ['a file that is not TOML, and names the line', '[dev]\nbase-port = \n', /settings\.toml:2:\d+: /],
  ];
  for (const [name, text, message] of badFiles)
    test(`the parser refuses ${name}`, () => {
      assert.throws(() => resolve({ file: file(text) }), { code: 'BAD_OPTION', message });
    });

  test('the parser refuses a settings file that does not exist', () => {
    assert.throws(() => resolve({ file: join(folder, 'absent.toml') }), {
      code: 'BAD_OPTION',
      message: /absent\.toml/,
    });
  });
});
