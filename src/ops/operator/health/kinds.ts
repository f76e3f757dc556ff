/**
 * The kinds of alarms that the health checker (checker.ts) derives from the statuses of all servers. For each kind,
 * `costs` tells an operator what the consequences are, and `remedy` what to do. A test checks that
 * docs/reference/alarms.md explains each kind. The kinds that a server raises on its own are in base/alarms/kinds.ts,
 * and services can define further kinds.
 */

import type { Alarm, AlarmKind } from '../../../base/alarms/alarms.ts';
import { docsOfAlarm } from '../../../base/alarms/codes.ts';
import { FENCED_SCRIBE } from '../../../base/alarms/kinds.ts';

export const DERIVED_ALARMS = {
  'no-quorum': {
    severity: 'bad',
    costs: 'nothing new can be written',
    remedy: 'start the scribes that are down, or free space on their disks; if they run, check their load and network',
  },
  'no-leader': {
    severity: 'bad',
    costs: 'clients can neither write nor read',
    remedy: 'wait if the servers have just started; otherwise start a worker, or see in the logs why none is elected',
  },
  'halted-log': {
    severity: 'bad',
    costs: 'workers stop before this entry',
    remedy: 'bring back a scribe that has the entry',
  },
  'full-memory': {
    severity: 'bad',
    costs: 'commands are refused',
    remedy: 'remove data with `evenIfFull`, or give the workers more memory and a larger --max-old-space-size',
  },
  'machine-without-worker': {
    severity: 'bad',
    costs: 'clients can neither write nor read the machine, and no scribe can be replaced or removed completely',
    remedy: 'start a worker with --serve, or a node with the machine in `machines`; or run `machines delete`',
  },
  'shard-without-worker': {
    severity: 'bad',
    costs: 'clients can neither write nor read the shard, and no scribe can be replaced or removed completely',
    remedy: 'start a worker that serves the shard; check `only=` in the --serve of each worker',
  },
  'lagging-members': {
    severity: 'bad',
    costs: 'the shard may have fewer copies than the cluster has scribes',
    remedy: 'keep the old scribes and their disks, and wait; if the shard has no leader, start a worker for it',
  },
  'worker-not-ready': {
    severity: 'bad',
    costs: 'the worker serves no clients, and cannot replace the leader at once',
    remedy: 'wait if the worker has just started; otherwise see its log',
  },
  'silent-server': {
    severity: 'bad',
    costs: 'the cluster survives fewer further failures, or none',
    remedy: 'start the server again; if its disk or its host is lost, follow "Replace a host" in the manual',
  },
  'wrong-address': {
    severity: 'bad',
    costs: 'other servers and clients cannot find the server',
    remedy: 'start the server with the right --listen and --advertise, or record its address with `members replace`',
  },
  'idle-scribe': {
    severity: 'bad',
    costs: 'the scribe counts for no quorum',
    remedy: 'wait if the scribe is joining; otherwise see its log output, and docs/operating/server-failure.md',
  },
  'fenced-scribe': FENCED_SCRIBE,
  'damaged-log': {
    severity: 'bad',
    costs: 'the damaged entries are on fewer disks than they should be',
    remedy: 'replace the disk soon; `verify --dir` lists what is damaged',
  },
  'slow-scribe': {
    severity: 'warning',
    costs: 'writes wait for this scribe as soon as another scribe is down',
    remedy: 'check the processor, the disk and the network of the scribe',
  },
  'slow-disk': {
    severity: 'warning',
    costs: 'writes wait for this disk, at the latest when another scribe is down',
    remedy: 'keep other load off this disk, or use a faster one; `bench disk` measures its speed',
  },
  'unsynced-disk': {
    severity: 'warning',
    costs: 'the disk may lose acknowledged writes in a power cut',
    remedy: 'use ext4, XFS or btrfs on a real disk, with write barriers unless its cache has a battery',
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
  'missing-receives': {
    severity: 'warning',
    costs: 'those events wait while this worker leads',
    remedy: 'start all workers of the machine with the same `receives`',
  },
  'filling-quota': {
    severity: 'warning',
    costs: 'a shard whose quota is full stores nothing new',
    remedy: 'remove data and run `snapshot take --compact --shard`, or raise the quota with `machines quota`',
  },
  'cut-link': {
    severity: 'bad',
    costs: 'the two servers cannot work together; a leader needs its links to a quorum',
    remedy: 'check firewalls, routes and proxies between the two servers, in both directions',
  },
  'refused-certificate': {
    severity: 'bad',
    costs: 'the two servers cannot work together, although both run',
    remedy: 'make a new certificate for the refused server with `certificate`, and copy the files to its host',
  },
  'other-secret': {
    severity: 'bad',
    costs: 'the two sides cannot work together, although both run',
    remedy: 'restart the side that has the new secret, with the old secret as its previous secret',
  },
  'failed-handshake': {
    severity: 'bad',
    costs: 'the two sides cannot work together, although both run',
    remedy: 'let the OpenSSL of both hosts use TLS 1.3 with its usual ciphers, and restart the server that was limited',
  },
  'changing-secret': {
    severity: 'warning',
    costs: 'the previous secret still gives full access, and dropping it now would cut off what the alarm names',
    remedy: 'restart each server and client with the new secret, and with the old secret as its previous secret',
  },
  'droppable-secret': {
    severity: 'warning',
    costs: 'the previous secret still gives full access',
    remedy: 'restart the servers one by one without the previous secret',
  },
  'full-standby': {
    severity: 'warning',
    costs: 'the worker would refuse commands if it became the leader',
    remedy: 'give the worker as much memory, and as large a --max-old-space-size, as the leader has',
  },
  'lossy-link': {
    severity: 'warning',
    costs: 'each lost packet delays writes, by up to 0.2 s or more',
    remedy: 'check cables, switches and overloaded interfaces between the two servers',
  },
  'wrong-clock': {
    severity: 'warning',
    costs: 'keys expire at wrong times, valid certificates may be refused, and times in log output do not match',
    remedy: 'set the clock, and keep it right with NTP',
  },
  'old-version': {
    severity: 'warning',
    costs: 'the old version lacks bug fixes, and may refuse links from newer servers',
    remedy: 'install the version that the other servers run, and restart one server after the other',
  },
  'few-descriptors': {
    severity: 'warning',
    costs: 'clients are refused, and a scribe without descriptors stores nothing new',
    remedy: 'raise `ulimit -n`, or LimitNOFILE of the systemd unit, and restart the server',
  },
  'ending-certificate': {
    severity: 'warning',
    costs: 'once the certificate has expired, no new connection can be made with it',
    remedy: 'run `certificate renew`, and copy the new files to the host',
  },
  'last-worker': {
    severity: 'bad',
    costs: 'no worker can replace the leader',
    remedy: 'start another worker; if one worker is enough for you, the alarm ends by itself after ten minutes',
  },
  'lagging-scribe': {
    severity: 'bad',
    costs: 'writes wait or stop as soon as another scribe is down',
    remedy: 'wait if the scribe has just started; otherwise check its disk, its network and its log output',
  },
  'wrong-protocol': {
    severity: 'bad',
    costs: 'the status of the server is unknown, and other servers may not reach it',
    remedy: 'install a version that works with the other servers; the changelog lists compatible versions',
  },
  'failing-snapshots': {
    severity: 'bad',
    costs: 'no log is dropped, so the disks fill up, and there is no new backup',
    remedy: 'fix what the error names, then run `snapshot take`; a corrected `snapshot` needs `upgrade-code --replay`',
  },
  'overdue-snapshot': {
    severity: 'bad',
    costs: 'the disks fill up, and workers take longer to start',
    remedy: '`snapshot take` says what prevents a snapshot; raise --snapshot-log-mib if snapshots take too long',
  },
  'damaged-data-blob': {
    severity: 'bad',
    costs: 'records of named logs cannot be read without a good copy of each block',
    remedy:
      'wait for the repair from other scribes; if the alarm stays, trim the logs whose reads fail, or restore a backup',
  },
  'full-of-data-blobs': {
    severity: 'bad',
    costs: 'without a quorum that has room, records stay in memory until appends are refused',
    remedy: 'trim or delete named logs, give the disk more room, or let an archive take the old records',
  },
  'damaged-object': {
    severity: 'bad',
    costs: 'workers cannot start without a good copy of each block',
    remedy:
      'wait for the repair from other scribes; if the alarm stays, run `snapshot take` before any worker is stopped',
  },
  'refused-deploy': {
    severity: 'bad',
    costs: 'the old code goes on serving',
    remedy: 'fix what the error names, or start the workers with the old code',
  },
  'zone-holds-quorum': {
    severity: 'warning',
    costs: 'the loss of that zone stops the cluster, and may lose acknowledged writes if the message says so',
    remedy: 'spread the scribes over three zones or more with `members replace`, or choose other quorums',
  },
  'zone-holds-workers': {
    severity: 'warning',
    costs: 'after the loss of that zone nobody serves until a worker is started',
    remedy: 'start a worker in another zone',
  },
  'no-zone': {
    severity: 'warning',
    costs: 'it cannot be checked whether the cluster survives the loss of a zone',
    remedy: 'start every server with --zone',
  },
  'leader-zone': {
    severity: 'warning',
    costs: 'the leader may stay far from its clients',
    remedy: 'give all workers the same --leader-zone, and start one in that zone',
  },
  'no-spare': {
    severity: 'warning',
    costs: 'fewer dead scribes, or none, can be replaced automatically',
    remedy:
      'give all workers the same --spares, and start a scribe on a blank directory with free space at each of those addresses',
  },
  'no-lease': {
    severity: 'warning',
    costs: 'each read needs a round trip to a quorum',
    remedy: 'give all servers the same leaseMillis, or --lease-millis',
  },
  'pending-replacement': {
    severity: 'warning',
    costs: 'until the scribe is replaced, the cluster survives fewer further failures',
    remedy: 'wait, or fix what the message names; `members replace` replaces the scribe at once',
  },
  'missing-object': {
    severity: 'warning',
    costs: 'the snapshot, bundle or data blob is on fewer disks than it should be',
    remedy: 'wait for the scribe to fetch its copy; if the alarm stays, check free space and the links between scribes',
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
  return { code, ...DERIVED_ALARMS[code], ...found, ...docsOfAlarm(code), sinceMillis: null };
}

/** Returns an alarm's message, followed by the text of the underlying error if there is one. */
export const describe = ({ message, detail }: Alarm): string =>
  detail === undefined ? message : `${message} (${detail})`;
