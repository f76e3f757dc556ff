/** The replies of a Redis Sentinel whose form depends on the version of the protocol, and how it describes servers. */
import { createHash } from 'node:crypto';
import { splitAddress } from '../../../hosting.ts';
import * as resp from '../../resp/encode.ts';
import type { OtherSentinel } from './other-sentinels.ts';
import type { Leader } from './sentinel.ts';

export type Version = 2 | 3;
type Fields = Readonly<Record<string, string | number>>;

export const nil = (version: Version, inVersion2: string): string => (version === 3 ? '_\r\n' : inVersion2);

export const push = (version: Version, items: readonly string[]): string =>
  `${version === 3 ? '>' : '*'}${items.length}\r\n${items.join('')}`;

/** A Sentinel sends numbers as text too. */
export const description = (version: Version, fields: Fields): string =>
  resp.map(version, Object.fromEntries(Object.entries(fields).map(([name, value]) => [name, resp.bulk(`${value}`)])));

/** An address as events have it. */
export function spaced(address: string): string {
  const { host, port } = splitAddress(address);
  return `${host} ${port}`;
}

/** Has the form of Redis' run id. */
export const idOf = (address: string): string => createHash('sha1').update(address).digest('hex');

function serverFields(name: string, address: string, flags: string): Fields {
  const { host, port } = splitAddress(address);
  return { name, ip: host, port, runid: idOf(address), flags };
}

/** No Sentinel has a vote, so the word of one is enough. */
export const leaderFields = (name: string, { address, term }: Leader, otherSentinels: number): Fields => ({
  ...serverFields(name, address, 'master'),
  'role-reported': 'master',
  'config-epoch': term,
  'num-slaves': 0,
  'num-other-sentinels': otherSentinels,
  quorum: 1,
});

export const sentinelFields = ({ address, isDown }: OtherSentinel): Fields =>
  serverFields(idOf(address), address, isDown ? 's_down,sentinel,disconnected' : 'sentinel');
