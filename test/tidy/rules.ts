/**
 * The rules of the house as data: which folder may import which, which words are not used, how long a file may be. The
 * checker in check.ts applies them to a source tree; a rule changes here and in docs/internals/code-map.md, together.
 */

/** A file longer than this does more than one thing. */
export const MAX_LINES = 500;

/** A folder with more source files than this side by side has more than one job. */
export const MAX_FILES_IN_FOLDER = 22;

/**
 * What a folder of src/ may import besides itself. `''` stands for files directly in src/. Everything may import
 * `errors.ts` and `core/limits.ts`.
 */
export const ARROWS: Readonly<Record<string, readonly string[]>> = {
  addon: [],
  core: [],
  resp: [],
  web: [],
  base: ['addon'],
  'core/scribe': ['core'],
  'core/worker': ['core'],
  wire: ['addon', 'core'],
  machine: ['core', 'wire'],
  storage: ['addon', 'wire'],
  tls: ['base', 'wire'],
  net: ['base', 'tls'],
  links: ['core', 'base', 'wire', 'tls', 'net'],
  status: ['core', 'base', 'wire', 'storage', 'net', 'links'],
  rpc: ['core', 'base', 'wire', 'net', 'links', 'status'],
  client: ['core', 'base', 'wire', 'net', 'links', 'status', 'rpc'],
  scribe: ['core', 'base', 'core/scribe', 'wire', 'storage', 'net', 'links', 'status', 'rpc'],
  kv: ['resp', 'base', 'machine', 'net', 'status', 'client'],
  logs: ['base', 'wire', 'machine', 'client'],
  operator: ['core', 'base', 'wire', 'machine', 'storage', 'tls', 'net', 'status', 'rpc', 'client'],
  worker: ['core', 'base', 'core/worker', 'wire', 'machine', 'net', 'links', 'status', 'rpc', 'client'],
  '': ['core', 'base', 'wire', 'machine', 'storage', 'status', 'client', 'scribe', 'logs', 'operator', 'worker'],
  admin: ['core', 'web', 'base', 'net', 'status', 'scribe', 'operator', 'worker'],
  redis: ['core', 'resp', 'base', 'wire', 'machine', 'tls', 'net', 'rpc', 'worker'],
  'tools/cluster': ['status', 'operator'],
  'tools/load': ['core', 'base', 'wire', 'status', 'rpc', 'client', 'kv', 'operator', 'worker'],
  'tools/bench': [
    'resp',
    'web',
    'base',
    'storage',
    'net',
    'links',
    'status',
    'rpc',
    'client',
    'kv',
    'operator',
    'worker',
    '',
    'tools/cluster',
    'tools/load',
  ],
  'tools/stress': [
    'resp',
    'web',
    'base',
    'wire',
    'net',
    'rpc',
    'client',
    'kv',
    'operator',
    'tools/cluster',
    'tools/load',
    'tools/bench',
  ],
  'tools/tune': ['web', 'base', 'wire', 'rpc', 'worker', '', 'tools/load', 'tools/bench'],
  cli: [
    'addon',
    'core',
    'web',
    'base',
    'storage',
    'tls',
    'net',
    'links',
    'status',
    'rpc',
    'client',
    'scribe',
    'kv',
    'logs',
    'operator',
    'worker',
    'admin',
    'redis',
    'tools/cluster',
    'tools/load',
    'tools/bench',
    'tools/stress',
    'tools/tune',
  ],
};

export const IMPORTED_BY_ALL: readonly string[] = ['errors.ts', 'core/limits.ts'];

/** The only files of src/ that may ask for the time or for chance; the addon has the clock that the first of them reads. */
export const CLOCK_FILES: readonly string[] = ['base/clock.ts', 'addon/addon.ts'];
/** Tools and browsers watch or disturb real processes from outside, so they may read clocks and draw lots themselves. */
export const OUTSIDE_OF_SERVERS: readonly string[] = ['tools/', 'web/browser/'];
export const RANDOM_FILES: readonly string[] = ['base/random.ts'];

/** Words this project has another word for, and the other word. They are looked for in the parts of identifiers. */
export const WORDS: Readonly<Record<string, string>> = {
  replica: 'scribe or worker',
  replicas: 'scribes or workers',
  master: 'leader',
  slave: 'learner',
  lsn: 'index',
  epoch: 'term or incarnation',
  chaos: 'faults',
  idx: 'index',
  msg: 'message',
  msgs: 'messages',
  buf: 'bytes',
  cfg: 'configuration',
  conf: 'configuration',
  ctx: 'context',
  cb: 'callback',
  req: 'request',
  res: 'result',
  opts: 'options',
  err: 'error',
  addr: 'address',
  len: 'length',
  cnt: 'count',
  tmp: 'temporary',
  num: 'number or count',
  ack: 'acknowledge',
  acks: 'acknowledgements',
};

/** Words that this project once made up, and the standard terms. No identifier has them, in tests and C++ neither. */
export const RETIRED_WORDS: Readonly<Record<string, string>> = {
  life: 'incarnation',
  rebirth: 'restart',
  patience: 'timeout',
  patient: 'stall-aware',
  deadly: 'poison',
  death: 'crash',
  deaths: 'crashes',
  look: 'poll',
  looks: 'polls',
  insist: 'retry',
  outlook: 'cluster view',
  trouble: 'unavailable reason',
  news: 'debounce or tail watcher',
  stranger: 'unauthenticated',
  strangers: 'unauthenticated',
  know: 'admit',
  'turn out': 'evict',
  hurries: 'login timeout',
  gate: 'connection limiter',
  door: 'connection limiter',
  places: 'descriptor budget, addresses or locations',
  gentle: 'lingering or throttled',
  'last words': 'drain',
  'break off': 'abort',
  twin: 'duplicate',
  twins: 'duplicates',
  'first state': 'bootstrap',
  pace: 'throttle',
  orders: 'admin commands',
  'worker record': 'worker metrics',
  'scribe record': 'scribe metrics',
  lack: 'shortage or missing entry',
  lacks: 'shortage',
  room: 'free space or headroom',
  surroundings: 'server info or environment',
  pulse: 'health check',
  invitation: 'replica handshake',
  abilities: 'capabilities',
  care: 'crash isolation',
  newcomer: 'non-voter',
  newcomers: 'non-voters',
  'hand over': 'transfer leadership',
  handover: 'transfer',
  least: 'min',
  most: 'max',
  usual: 'default or typical',
  fallback: 'default',
  circumstances: 'system samples',
  moment: 'outlier or timestamp',
  moments: 'outliers',
  duel: 'A/B run',
  chapter: 'phase',
  'self proof': 'checksum reconstruction',
  'behind end': 'trailing data',
  stranded: 'blocked on space',
  whereabouts: 'crash location',
  ways: 'routes',
  seldom: 'rate-limited',
  rotten: 'corrupt',
  doubt: 'durability warning',
  'worker machine': 'worker core',
  'scribe machine': 'scribe core',
};

/** Standard terms that contain a retired word. */
export const STANDARD_PHRASES = /\b(at least|at most|in doubt)\b/g;

/** Where a word of WORDS is somebody else's name: `file` (a prefix under src/) may use `word`. */
export const WORDS_OF_OTHERS: readonly { readonly file: string; readonly word: string; readonly because: string }[] = [
  { file: 'cli/program.ts', word: 'err', because: "commander's own name for its standard error" },
  { file: 'web/browser/', word: 'ctx', because: "uPlot's own name for the context of its canvas" },
  { file: 'redis/', word: 'replica', because: "Redis' own name for a server that is fed" },
  { file: 'kv/', word: 'master', because: "Redis' own name for the role in INFO replication" },
  { file: 'kv/', word: 'slave', because: "Redis' own name for the role in INFO replication" },
];
