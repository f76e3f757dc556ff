/** Tests the parts that keep Redis replicas exactly equal to the primary, by feeding them bytes without a server. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { command } from '../../../../src/apps/resp/encode.ts';
import { ROOT } from '../../../../test/harness/root.ts';
import { ConsumerWatch } from '../../src/exactness/consumer-watch.ts';
import { EffectScan } from '../../src/exactness/effect-scan.ts';
import { policyFor } from '../../src/exactness/policy.ts';
import { Rewriter } from '../../src/exactness/rewriter.ts';
import { SuspectKeys } from '../../src/exactness/suspect-keys.ts';
import { EXACT, GUARDED, namesIn, REFUSED } from '../../src/exactness/table.ts';
import { explainRefusals } from '../../src/primary.ts';

test('docs/commands.md matches the table of write commands', () => {
  type Row = (typeof EXACT)[number];
  const names = (row: Row): string =>
    namesIn(row)
      .map((name) => `\`${name.replace('|', ' ').toUpperCase()}\``)
      .join(', ');
  const line = (row: Row, ...cells: readonly string[]): string =>
    `| ${[row.since.redis ?? '–', row.since.valkey ?? '–', names(row), ...cells].join(' | ')} |`;
  const servers = ({ since: { redis, valkey } }: Row): string =>
    [redis && `Redis ${redis}`, valkey && `Valkey ${valkey}`].filter(Boolean).join(', ');
  const page = readFileSync(join(ROOT, 'packages/redis/docs/commands.md'), 'utf8').replaceAll(/\n? +/g, ' ');
  assert.deepEqual(page.match(/^(?:\| [\d–]|- From ).*$/gm), [
    ...REFUSED.map((row) => line(row, row.reason)),
    ...GUARDED.map((row) => line(row, row.defect, row.guard)),
    ...EXACT.map((row) => `- From ${servers(row)}: ${names(row)}`),
  ]);
});

test('a write command is refused unless the table knows it for this server, or the operator allows it', () => {
  const writes = ['set', 'vadd', 'json.set', 'delifeq', 'xackdel'];
  const refused = (capabilities: string, ...allowed: string[]): string[] => [
    ...policyFor(capabilities, writes, allowed).refused.keys(),
  ];
  assert.deepEqual(refused('redis=8.8'), ['delifeq', 'json.set', 'vadd']);
  assert.deepEqual(refused('redis=8.0', 'VADD', 'json.set'), ['delifeq', 'xackdel']);
  assert.deepEqual(refused('redis=7.2 valkey=9.1'), ['json.set', 'vadd', 'xackdel']);
});

test('a reason is added to a refusal but not to a value that resembles one, however replies are split', () => {
  const refusal = "-NOPERM User default has no permissions to run the 'VADD' command\r\n";
  const before = `*2\r\n$-1\r\n$${refusal.length + 2}\r\n\r\n${refusal}\r\n=${refusal.length}\r\n${refusal}\r\n:-1\r\n`;
  for (let cut = 0; cut <= before.length; cut++) {
    const explain = explainRefusals(new Map([['vadd', 'it is inexact']]));
    const chunks = [before.slice(0, cut), `${before.slice(cut)}${refusal}+OK\r\n`];
    const given = chunks.map((chunk) => explain(Buffer.from(chunk))).join('');
    assert.equal(given.slice(0, before.length), before);
    assert.match(given.slice(before.length), /^-NOPERM .* because it is inexact; .*allow=vadd\r\n\+OK\r\n$/);
  }
});

test('the rewriter changes effects but not values that resemble them, however the bytes are split', () => {
  const duplicate = command('xAdD', 'orders', 'IDMP', 'shop', '1', '*', 'item', 'tea');
  const kept = Buffer.concat([command('SET', 'key', duplicate), command('XADD', 'idmp', '1-1', 'idmp', '*')]);
  const effects = Buffer.concat([duplicate, kept, duplicate]);
  const rewriter = new Rewriter(new Set(['idempotent-add']));
  for (let cut = 0; cut < effects.length; cut++)
    assert.deepEqual(Buffer.concat(rewriter.rewrite([effects.subarray(0, cut), effects.subarray(cut)])), kept);
});

test('ConsumerWatch lists the streams whose new consumer may not be replicated yet', () => {
  const consumers = new ConsumerWatch();
  consumers.watch()(command('XREADGROUP', 'GROUP', 'all', 'ann', 'STREAMS', 'jobs', 'mails', '>', '>'));
  assert.deepEqual(consumers.streams, ['jobs', 'mails']);
});

test('SuspectKeys follows an inexact value to a new key only until the value is repaired', () => {
  const keys = new SuspectKeys(new Set(['sort']));
  const see = (line: string): void => keys.see(new EffectScan(SuspectKeys.NAMES).find(command(...line.split(' ')))[0]!);
  see('SORT ids BY weight:* STORE new');
  keys.take();
  see('RENAME new ranking');
  keys.repaired();
  see('COPY new other');
  assert.deepEqual(keys.differing, ['ranking']);
});

test('ConsumerWatch makes fewer guesses than there are bytes when values look like requests', (context) => {
  const requests = Buffer.from('$21\r\n*999\r\n$10\r\nxreadgroup\r\n$7\r\nstreams\r\n'.repeat(600));
  const guesses = context.mock.method(JSON, 'stringify').mock;
  new ConsumerWatch().watch()(requests);
  assert.ok(guesses.callCount() > 0 && guesses.callCount() < requests.length, `${guesses.callCount()} guesses`);
});

test('ConsumerWatch asks for the monitor only for requests that may hide a consumer', () => {
  const other = command('SET', 'exclaim', 'x'.repeat(1100));
  for (const [request, hides] of [
    [command('XCLAIM', 'jobs', 'all', 'ann', '0', '1-1'), false],
    [command('FUNCTION', 'RESTORE', Buffer.alloc(10)), false],
    [command('FUNCTION', 'RESTORE', Buffer.alloc(100)), true],
    [command('SCRIPT', 'LOAD', "return redis.call('xAutoClaim', unpack(ARGV))"), true],
    [Buffer.from('XCLAIM jobs all ann 0 1-1\r\n'), true],
  ] as const) {
    const all = Buffer.concat([other, request, other]);
    for (let cut = other.length; cut < all.length; cut++) {
      const verdicts = [all.subarray(0, cut), all.subarray(cut)].map(new ConsumerWatch().watch());
      assert.equal(verdicts.includes(true), hides, `${request} at ${cut}`);
    }
  }
});
