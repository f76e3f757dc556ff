/**
 * The one judge of a cluster's health: statuses in, findings out. `status`, `check`, the dashboard and the metrics only show
 * what it finds. It must never do I/O or read a clock.
 */
import type { Health } from '../../../net/status/services.ts';
import { checkDisks } from './disks.ts';
import type { Facts } from './facts.ts';
import { explain, type Finding } from './findings.ts';
import { checkHosts } from './hosts.ts';
import { checkNetwork } from './network.ts';
import { checkProtocols } from './protocols.ts';
import { checkScribes } from './scribes.ts';
import { checkAlarms } from './services.ts';
import { checkServing } from './serving.ts';
import { checkSnapshots } from './snapshots.ts';
import { checkZones } from './zones.ts';

const RULES = [
  checkServing,
  checkNetwork,
  checkScribes,
  checkSnapshots,
  checkDisks,
  checkHosts,
  checkProtocols,
  checkZones,
];

/** Returns the worst first. */
export function judge(facts: Facts): readonly Finding[] {
  const all = [...RULES.flatMap((rule) => rule(facts)).map(explain), ...checkAlarms(facts)];
  return [...all.filter(({ severity }) => severity === 'bad'), ...all.filter(({ severity }) => severity !== 'bad')];
}

/** Unless this is `bad`, every member counts for the quorum, and the next server of a rolling restart may be stopped. */
export function healthOf(findings: readonly Finding[]): Health {
  if (findings.some(({ severity }) => severity === 'bad')) return 'bad';
  return findings.length > 0 ? 'warning' : 'good';
}

/** `title`: `scribe a`, or `worker w1`. */
export const findingsAbout = (findings: readonly Finding[], title: string): readonly Finding[] =>
  findings.filter(({ server }) => server === title);

/** The state of a server in a table, from the findings about it. */
export const stateOf = (own: readonly Finding[]): string => own.find(({ state }) => state !== undefined)?.state ?? 'ok';
