/** Tests that guarded code on a host in any time zone gets the results that plain JavaScript gets in UTC. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { installDeterminismGuards, within } from '../../../../src/apps/typed/runtime/determinism.ts';
import { fc } from '../../../harness/property.ts';

installDeterminismGuards();

function inZone<Result>(zone: string, work: () => Result): Result {
  process.env.TZ = zone;
  return work();
}

const guarded = <Result>(zone: string, work: () => Result): Result => inZone(zone, () => within('a query', work));
const parsing = (texts: string[]) => () => texts.map((text) => `${text}: ${Date.parse(text)}`);

const DAYS = [
  '2030-01-31',
  '2030-01',
  '2030',
  '0001-02-03',
  '+002030-01-31',
  '2030-1-3',
  '1/31/2030',
  'Thu, 31 Jan 2030',
  'UTC Jan 31 2030',
  '12345',
];
const TIMES = ['', 'T10:00', 't10:00:01.5', ' 10:00', ' 10:00:01.5', ' 1:00 PM'];
const ZONES = ['', 'Z', ' z', ' GMT', ' EST', ' GMT+0200 (CEST)', ' UTC-2', ' (EST)', ' (open', '\0', ' '];
const OFFSETS = ['+02:00', '-0330', ' +0200', '+02'];

test('guarded code parses the usual date formats as a host in UTC does', () => {
  const texts = DAYS.flatMap((day) =>
    TIMES.flatMap((time) => [...ZONES, ...(time ? OFFSETS : [])].map((zone) => day + time + zone)),
  );
  assert.deepEqual(guarded('Asia/Tokyo', parsing(texts)), inZone('UTC', parsing(texts)));
});

test('guarded code parses arbitrary text alike in every time zone', () => {
  const part = fc.constantFrom(...DAYS, ...TIMES, ...ZONES, ...OFFSETS, ...'()-+:.T7', 'Jan');
  const texts = fc.sample(fc.string({ unit: part, maxLength: 5 }), 10_000);
  assert.deepEqual(guarded('Asia/Tokyo', parsing(texts)), guarded('America/Lima', parsing(texts)));
});

test("the host's time zone does not leak through options, conversions or legacy methods", () => {
  const eve = () => Object(new Date(-1));
  const calls = () => [
    eve().toLocaleTimeString('en-GB', { timeZone: undefined }),
    eve().toLocaleTimeString('en-GB', Object.create({ timeZone: 'Europe/Paris' })),
    new (Object(new Intl.DateTimeFormat()).constructor)().resolvedOptions().timeZone,
    new Date(Object(['2030-01-31T10:00'])),
    new Date(Object('2030-01-31T10:00')),
    new Date(eve()),
    eve().getYear(),
    eve().setYear(99),
  ];
  assert.deepEqual(guarded('Asia/Tokyo', calls), inZone('UTC', calls));
});
