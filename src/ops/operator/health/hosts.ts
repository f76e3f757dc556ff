/** Rules of the health checker (checker.ts) for the servers' clocks, versions, file descriptors and certificates. */
import type { Alarm } from '../../../base/alarms/alarms.ts';
import { formatSpan } from '../../../base/format.ts';
import { median } from '../../../base/statistics.ts';
import type { HostStatus } from '../../../net/status/process-status.ts';
import { type ClusterFacts, idOf, serversIn, titleOf } from './facts.ts';
import { alarm } from './kinds.ts';

/** A clock that is off by this much is reported. For comparison, synchronized clocks differ by about 10 ms. */
const WRONG_MILLIS = 1000;
/** A server whose limit on file descriptors is below this is reported, as it accepts only a few hundred clients. */
const FEW_DESCRIPTORS = 1024;
/** A server is also reported if this share of its file descriptors is in use. */
const FULL_SHARE = 0.8;
/**
 * A certificate is reported when less than this share of its lifetime is left. Servers start to renew their
 * certificates when a third is left, so at this share the renewal has been failing for some time.
 */
const ENDING_SHARE = 1 / 4;
/** A certificate is always reported this long before it expires, so that it cannot expire unnoticed over a weekend. */
const ENDING_MILLIS = 3 * 24 * 3600 * 1000;

const HERE = 'this machine';

/**
 * Reports clocks that differ from the median of all clocks, including this machine's. `aheadMillis` is a clock's
 * measured offset from this machine's clock, and `withinMillis` is the uncertainty of that measurement.
 */
function checkClocks({ cluster }: ClusterFacts): readonly Alarm[] {
  const clocks = [{ server: HERE, aheadMillis: 0, withinMillis: 0 }, ...cluster.clocks];
  const right = median(clocks.map(({ aheadMillis }) => aheadMillis)) ?? 0;
  const middle = clocks.find(({ aheadMillis }) => aheadMillis === right);
  return clocks.flatMap(({ server, aheadMillis, withinMillis }) => {
    const off = aheadMillis - right;
    if (Math.abs(off) - withinMillis - (middle?.withinMillis ?? 0) < WRONG_MILLIS) return [];
    const message = `it is ${formatSpan(Math.abs(off))} ${off > 0 ? 'ahead of' : 'behind'} the others`;
    return [alarm('wrong-clock', { subject: `clock of ${server}`, message })];
  });
}

const numbersOf = (version: string): readonly number[] => version.split(/[.-]/, 3).map(Number);

function isOlder(one: string, other: string): boolean {
  const left = numbersOf(one);
  const right = numbersOf(other);
  const at = left.findIndex((number, place) => number !== right[place]);
  return at >= 0 && left[at]! < right[at]!;
}

function checkVersion({ version }: HostStatus, newest: string, subject: string): readonly Alarm[] {
  return isOlder(version, newest)
    ? [alarm('old-version', { subject, message: `it runs ${version}, not ${newest}` })]
    : [];
}

function checkDescriptors({ descriptors }: HostStatus, subject: string): readonly Alarm[] {
  if (descriptors === null) return [];
  const { open, limit } = descriptors;
  const message =
    open >= FULL_SHARE * limit
      ? `${open} of ${limit} file descriptors are open`
      : `only ${limit} file descriptors are allowed`;
  return limit < FEW_DESCRIPTORS || open >= FULL_SHARE * limit ? [alarm('few-descriptors', { subject, message })] : [];
}

function checkCertificate({ certificate, wallMillis }: HostStatus, subject: string): readonly Alarm[] {
  if (certificate === null) return [];
  const { startsMillis, endsMillis } = certificate;
  const left = endsMillis - wallMillis;
  if (left >= Math.max(ENDING_MILLIS, ENDING_SHARE * (endsMillis - startsMillis))) return [];
  const message = left > 0 ? `it expires in ${formatSpan(left)}` : 'it has expired';
  return [alarm('ending-certificate', { subject: `certificate of ${subject}`, message })];
}

export function checkHosts(facts: ClusterFacts): readonly Alarm[] {
  const { own } = facts;
  const servers = serversIn(facts);
  const newest = servers.reduce(
    (best, { host }) => (isOlder(best, host.version) ? host.version : best),
    own?.version ?? '0.0.0',
  );
  return [
    ...checkClocks(facts),
    ...(own === undefined ? [] : [...checkVersion(own, newest, HERE), ...checkCertificate(own, HERE)]),
    ...servers.flatMap((status) => {
      const { host } = status;
      const server = titleOf(status);
      return [
        ...checkVersion(host, newest, server),
        ...checkDescriptors(host, server),
        ...checkCertificate(host, server),
      ].map((found) => ({ ...found, server }));
    }),
  ];
}

/** Returns one line of text for each software version in use, with the servers that run it. */
export function describeVersions(facts: ClusterFacts): readonly string[] {
  const ids = new Map<string, string[]>();
  for (const server of serversIn(facts)) {
    const version = `${server.host.version}, protocol ${server.host.protocol}`;
    ids.set(version, [...(ids.get(version) ?? []), idOf(server)]);
  }
  return [...ids].map(([version, names]) => `version of ${[...new Set(names)].join(', ')}: ${version}`);
}
