/** All that `check` can find wrong with a running cluster: what each finding costs, and what helps. */

/** `bad`: something does not work, or a promise is at risk. `warning`: it works, but it costs something, or will soon fail. */
type Severity = 'bad' | 'warning';

interface Meaning {
  readonly severity: Severity;
  readonly costs: string;
  readonly remedy: string;
}

export const FINDINGS = {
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
  'different-states': {
    severity: 'bad',
    costs: 'clients get different answers from different workers',
    remedy: 'see docs/operating/state-divergence.md',
  },
  'full-memory': {
    severity: 'bad',
    costs: 'commands are refused',
    remedy: 'remove data, or start the workers with a larger heap',
  },
  'worker-not-ready': {
    severity: 'warning',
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
    severity: 'warning',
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
    severity: 'bad',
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
} as const satisfies Readonly<Record<string, Meaning>>;

type FindingCode = keyof typeof FINDINGS;

/** What a rule has found. `where`: the server or the link. `what`: what is wrong there, and how much. */
export interface Found {
  readonly code: FindingCode;
  readonly where: string;
  readonly what: string;
}

export interface Finding extends Found, Meaning {}

export const explain = (found: Found): Finding => ({ ...found, ...FINDINGS[found.code] });
