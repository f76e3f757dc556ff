/**
 * The kinds of alarms that the health checker (checker.ts) derives from the statuses of all servers. For each kind,
 * `costs` tells an operator what the consequences are, and `remedy` what to do. A test checks that
 * docs/reference/alarms.md has the same texts. The kinds that a server raises by itself are in base/alarms/kinds.ts,
 * and services can define further kinds.
 */
import type { Alarm, AlarmKind } from '../../../base/alarms/alarms.ts';

export const DERIVED_ALARMS = {
  'no-quorum': {
    severity: 'bad',
    costs: 'nothing new can be written',
    remedy: 'start the scribes that are away, or give them room',
  },
  'no-leader': {
    severity: 'bad',
    costs: 'clients can neither write nor read',
    remedy: 'start a worker; if some run, their logs say why none is elected',
  },
  'halted-log': {
    severity: 'bad',
    costs: 'workers stop before this entry',
    remedy: 'bring back a scribe that has it',
  },
  'full-memory': {
    severity: 'bad',
    costs: 'commands are refused',
    remedy: 'remove data with `evenIfFull`, or give the workers more memory and a larger --max-old-space-size',
  },
  'worker-not-ready': {
    severity: 'bad',
    costs: 'it serves no clients, and cannot replace the leader at once',
    remedy: 'wait, if it has just started; else see its log',
  },
  'silent-server': {
    severity: 'bad',
    costs: 'the cluster survives fewer further failures, or none',
    remedy: 'start it again; replace a scribe whose disk is lost with `members replace`',
  },
  'wrong-address': {
    severity: 'bad',
    costs: 'others and clients look for it in vain',
    remedy: 'start it with the right --listen and --advertise, or tell the cluster with `members replace`',
  },
  'idle-scribe': {
    severity: 'bad',
    costs: 'it counts for no quorum',
    remedy: 'see its log, and docs/operating/server-failure.md',
  },
  'fenced-scribe': {
    severity: 'bad',
    costs: 'this leader does not count it; the next one would, and acknowledged writes could be lost',
    remedy: 'give it a new disk with `members replace`, before another worker leads',
  },
  'damaged-log': {
    severity: 'bad',
    costs: 'these entries are on fewer disks than the others',
    remedy: 'replace the disk soon; `verify --dir` lists what is damaged',
  },
  'slow-scribe': {
    severity: 'warning',
    costs: 'writes wait for it as soon as another scribe is away',
    remedy: 'look at its processor, its disk and its network',
  },
  'slow-disk': {
    severity: 'warning',
    costs: 'writes wait for it, at the latest when another scribe is away',
    remedy: 'keep other load off this disk, or take a faster one; `probe-disk` measures it',
  },
  'unsynced-disk': {
    severity: 'warning',
    costs: 'a power cut may take from it what was acknowledged',
    remedy: 'use a disk, mounted with barriers; a cache with a battery is safe without them',
  },
  'full-disk': {
    severity: 'bad',
    costs: 'the scribe stores nothing new',
    remedy: 'free space; the scribe continues by itself',
  },
  'little-space': {
    severity: 'warning',
    costs: 'a scribe with a full disk stores nothing new',
    remedy: 'free space, or take snapshots more often, so that the log gets shorter',
  },
  'cut-link': {
    severity: 'bad',
    costs: 'the two cannot work together; a leader needs its links to a quorum',
    remedy: 'look at firewalls, routes and proxies between them, in both directions',
  },
  'refused-certificate': {
    severity: 'bad',
    costs: 'the two cannot work together, although both run',
    remedy: 'make a new certificate for the one that is refused with `certificate`, and copy it to its host',
  },
  'full-standby': {
    severity: 'warning',
    costs: 'it would refuse commands if it led',
    remedy: 'give it as much memory, and as large a --max-old-space-size, as the leader has',
  },
  'lossy-link': {
    severity: 'warning',
    costs: 'each lost packet delays writes, by up to 0.2 s or more',
    remedy: 'look at cables, switches and overloaded interfaces between the two',
  },
  'wrong-clock': {
    severity: 'warning',
    costs: 'keys expire at wrong times, valid certificates may be refused, and logs do not fit together',
    remedy: 'set the clock, and keep it right with NTP',
  },
  'old-version': {
    severity: 'warning',
    costs: 'it lacks corrections, and may refuse links from newer servers',
    remedy: 'install the version of the others, and restart one server after the other',
  },
  'mixed-protocols': {
    severity: 'warning',
    costs: 'what only the newer protocol has is refused',
    remedy: 'finish the upgrade, or take it back while that is possible',
  },
  'few-descriptors': {
    severity: 'warning',
    costs: 'clients are refused, and a scribe without descriptors stores nothing new',
    remedy: 'raise `ulimit -n`, or LimitNOFILE of the systemd unit, and restart it',
  },
  'ending-certificate': {
    severity: 'warning',
    costs: 'when it has ended, nobody can connect',
    remedy: 'run `certificate renew`, and copy the new files to the host',
  },
  'last-worker': {
    severity: 'bad',
    costs: 'no worker can replace the leader',
    remedy: 'start another worker; if one is enough, this ends after ten minutes',
  },
  'lagging-scribe': {
    severity: 'bad',
    costs: 'writes wait or stop as soon as another scribe is away',
    remedy: 'wait, if it has just started; else look at its disk, its network and its log',
  },
  'wrong-protocol': {
    severity: 'bad',
    costs: 'nothing is known of it, and other servers may not reach it',
    remedy: 'install a version that works with the others; the changelog names them',
  },
  'failing-snapshots': {
    severity: 'bad',
    costs: 'no log is dropped, so the disks fill up, and there is no new backup',
    remedy: 'fix what the error names, then run `snapshot take`; a corrected `snapshot` needs `upgrade-code --replay`',
  },
  'overdue-snapshot': {
    severity: 'bad',
    costs: 'the disks fill up, and workers take longer to start',
    remedy: '`snapshot take` says what hinders it; raise --snapshot-log-mib if snapshots take too long',
  },
  'damaged-data-blob': {
    severity: 'bad',
    costs: 'old records of named logs cannot be read without a good copy of each block',
    remedy: 'wait for the repair from other scribes; if it stays, trim the logs whose reads fail, or restore a backup',
  },
  'full-of-data-blobs': {
    severity: 'bad',
    costs: 'without a quorum that has room, records stay in memory until appends are refused',
    remedy: 'trim or delete named logs, give the disk more room, or let an archive take the old records',
  },
  'damaged-object': {
    severity: 'bad',
    costs: 'workers cannot start without a good copy of each block',
    remedy: 'wait for the repair from other scribes; if it stays, run `snapshot take` before any worker is stopped',
  },
  'refused-deploy': {
    severity: 'bad',
    costs: 'the old code goes on serving',
    remedy: 'fix what the error names, or start the workers with the old code',
  },
  'zone-holds-entries': {
    severity: 'warning',
    costs: 'the loss of that zone stops the cluster, and can lose acknowledged writes',
    remedy: 'spread the scribes over three zones or more with `members replace`',
  },
  'zone-holds-quorum': {
    severity: 'warning',
    costs: 'the loss of that zone stops the cluster, at the latest when the leader changes',
    remedy: 'spread the scribes over three zones or more, or choose other quorums',
  },
  'zone-holds-workers': {
    severity: 'warning',
    costs: 'after the loss of that zone nobody serves until a worker is started',
    remedy: 'start a worker in another zone',
  },
  'no-zone': {
    severity: 'warning',
    costs: 'it is not known what the loss of a zone does',
    remedy: 'start every server with --zone',
  },
  'leader-zone': {
    severity: 'warning',
    costs: 'the leader may stay far from its clients',
    remedy: 'give all workers the same --leader-zone, and start one in that zone',
  },
  'no-spare': {
    severity: 'warning',
    costs: 'a dead scribe is not replaced unasked',
    remedy: 'give all workers the same --spares, and start a scribe on a blank directory at one of them',
  },
  'unusable-spare': {
    severity: 'warning',
    costs: 'fewer dead scribes are replaced unasked',
    remedy: 'start it on a blank directory with room, or take it out of --spares',
  },
  'no-lease': {
    severity: 'warning',
    costs: 'each read asks a quorum',
    remedy: 'start the scribes with --max-lease-millis, or the workers without --lease-millis',
  },
  'pending-replacement': {
    severity: 'warning',
    costs: 'until then, the cluster survives fewer further failures',
    remedy: 'wait, or fix what is named; `members replace` does not wait',
  },
  'missing-data-blob': {
    severity: 'warning',
    costs: 'old records of named logs are on fewer disks than they should be',
    remedy: 'wait until it is fetched; if it stays, look at the links between scribes and at free space',
  },
  'missing-object': {
    severity: 'warning',
    costs: 'it is on fewer disks than it should be',
    remedy: 'wait until it is fetched; if it stays, look at the links between scribes and at free space',
  },
} as const satisfies Readonly<Record<string, Omit<AlarmKind, 'code' | 'scope'>>>;

export type DerivedAlarmCode = keyof typeof DERIVED_ALARMS;

/**
 * Creates an alarm of the kind `code`. Its `sinceMillis` is null, because a single observation of the statuses does not
 * show when the problem began.
 */
export function alarm(
  code: DerivedAlarmCode,
  found: Pick<Alarm, 'subject' | 'message' | 'detail' | 'server' | 'state'>,
): Alarm {
  return { code, ...DERIVED_ALARMS[code], ...found, sinceMillis: null };
}

/** Returns an alarm's message, followed by the text of the underlying error if there is one. */
export const describe = ({ message, detail }: Alarm): string =>
  detail === undefined ? message : `${message} (${detail})`;
