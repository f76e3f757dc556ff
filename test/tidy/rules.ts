/**
 * The rules of the house as data: which folder may import which, which words are not used, how long a file may be. The
 * checker in check.ts applies them to a source tree; a rule changes here and in docs/concepts/architecture.md, together.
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
  'tools/bench': ['web', 'base', 'storage', 'net', 'links', 'status', 'rpc', 'client', 'kv', 'operator', 'worker', '', 'tools/cluster', 'tools/load'],
  'tools/stress': ['web', 'base', 'wire', 'net', 'rpc', 'client', 'kv', 'operator', 'tools/cluster', 'tools/load', 'tools/bench'],
  'tools/tune': ['web', 'base', 'wire', 'rpc', 'worker', 'tools/load', 'tools/bench'],
  cli: ['addon', 'core', 'web', 'base', 'storage', 'tls', 'net', 'links', 'status', 'rpc', 'client', 'scribe', 'kv', 'logs', 'operator', 'worker', 'admin', 'redis', 'tools/cluster', 'tools/load', 'tools/bench', 'tools/stress', 'tools/tune'],
};

export const IMPORTED_BY_ALL: readonly string[] = ['errors.ts', 'core/limits.ts'];

/** The only files of src/ that may ask for the time or for chance; the addon has the clock that the first of them reads. */
export const CLOCK_FILES: readonly string[] = ['base/clock.ts', 'addon/addon.ts'];
/** The tools measure and disturb real processes from outside, so they may read clocks and draw lots themselves. */
export const OUTSIDE_OF_SERVERS = 'tools/';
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

/** Where a word of WORDS is somebody else's name: `file` (a prefix under src/) may use `word`. */
export const WORDS_OF_OTHERS: readonly { readonly file: string; readonly word: string; readonly because: string }[] = [
  { file: 'cli/program.ts', word: 'err', because: "commander's own name for its standard error" },
  { file: 'kv/', word: 'master', because: "Redis' own name for the role in INFO replication" },
  { file: 'kv/', word: 'slave', because: "Redis' own name for the role in INFO replication" },
];
