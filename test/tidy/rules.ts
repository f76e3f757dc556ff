/**
 * The rules of the house as data: which folder may import which, and which words are not used. The
 * checker in check.ts applies them to a source tree; a rule changes here and in docs/internals/code-map.md, together.
 */

/** A folder with more source files than this side by side has more than one job. */
export const MAX_FILES_IN_FOLDER = 22;

/** The layers that know no application. */
export const KERNEL: readonly string[] = ['base', 'core', 'wire', 'storage', 'net', 'node'];

/**
 * The folders of src/. Each imports only those before it, except `apps`, which imports only itself and the package's entry
 * points, as a user's code would.
 */
export const LAYERS: readonly string[] = [...KERNEL, 'ops', 'apps', 'embed', 'tools', 'cli'];

/** The one exception: the rig of a test cluster formats scribes, in a directory of its own. No entry point may offer that (R26). */
export const RIG = {
  file: 'apps/testing/rig.ts',
  imports: ['node/scribe/node.ts', 'node/scribe/options.ts', 'ops/operator/files/cluster-file.ts'],
};

/**
 * Folders that may not import each other: the two roles meet only in messages, a scribe runs no user's code, and a worker
 * stores nothing.
 */
export const APART: readonly (readonly [string, string])[] = [
  ['core/scribe', 'core/worker'],
  ['core/scribe', 'node/worker'],
  ['core/worker', 'node/scribe'],
  ['node/scribe', 'node/worker'],
  ['node/scribe', 'node/machine'],
  ['storage', 'node/worker'],
];

/**
 * The only files of src/ that may ask for the time or for chance. The addon has the clock that the first of them reads, and the
 * last stands in for the clock within a typed state machine.
 */
export const CLOCK_FILES: readonly string[] = ['base/clock.ts', 'base/addon/addon.ts', 'apps/typed/guards/clock.ts'];
/** Tools and browsers watch or disturb real processes from outside, so they may read clocks and draw lots themselves. */
export const OUTSIDE_OF_SERVERS: readonly string[] = ['tools/', 'ops/web/browser/'];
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
  'first state': 'initial state',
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
  filler: 'synthetic load',
  fillers: 'synthetic entries',
  lane: 'fast path',
  lanes: 'semaphore, slots or rows',
  survey: 'poll',
  detour: 'relay fallback',
  detours: 'relay fallback',
  mender: 'repair',
  intake: 'upload validation',
  landmark: 'canary object',
  landmarks: 'canary objects',
};

/** Standard terms that contain a retired word. */
export const STANDARD_PHRASES = /\b(at least|at most|in doubt|relay fallback|zero filler)\b/g;

/** Where a word of WORDS is somebody else's name: `file` (a prefix under src/) may use `word`. */
export const WORDS_OF_OTHERS: readonly { readonly file: string; readonly word: string; readonly because: string }[] = [
  { file: 'cli/program.ts', word: 'err', because: "commander's own name for its standard error" },
  { file: 'net/tls/issue.ts', word: 'len', because: "X.509's own name for a field" },
  { file: 'apps/testing/check/sequence.ts', word: 'num', because: "fast-check's own name for an option" },
  { file: 'ops/web/browser/', word: 'ctx', because: "uPlot's own name for the context of its canvas" },
  {
    file: 'apps/logs/',
    word: 'ack',
    because: 'the name that users of NATS and RabbitMQ know for what a consumer does',
  },
  { file: 'tools/stress/', word: 'ack', because: 'it calls consumer groups' },
  { file: 'apps/streams/', word: 'epoch', because: "Durable Streams' own name for a producer's incarnation" },
  { file: 'apps/logs/', word: 'epoch', because: "Durable Streams' own name for a producer's incarnation" },
  { file: 'apps/typed/guards/', word: 'epoch', because: "Temporal's own name for the start of 1970" },
  { file: 'apps/redis/', word: 'replica', because: "Redis' own name for a server that is fed" },
  { file: 'apps/kv/', word: 'master', because: "Redis' own name for the role in INFO replication" },
  { file: 'apps/kv/', word: 'slave', because: "Redis' own name for the role in INFO replication" },
];
