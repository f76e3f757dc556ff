/**
 * Makes Redis replicate two changes to the consumer groups of its streams. By itself, Redis replicates neither:
 * - the creation of a consumer by a command, such as XREADGROUP, that returns no entries;
 * - the higher delivery count of an entry that is delivered again.
 *
 * The leader scans the raw bytes of client requests for commands that can cause these changes. From each such command
 * it makes a "guess", which names a stream, group and consumer that may have changed. To "repair" a guess, a script
 * reads the consumer's state from the leader's Redis server, and writes it again with commands that Redis does
 * replicate. A guess can be wrong, for example if a client stores a value that looks like a request. Repairing a wrong
 * guess changes no data.
 *
 * The scan cannot parse commands in scripts, or in Redis's plain-text inline format. command-monitor.ts reports those.
 */
import { resp } from 'scriptorium/service';
import { type Effect, keyword } from './effect-scan.ts';

/** The "consuming commands", which are those that can create a consumer. */
export const CONSUMING = ['xreadgroup', 'xautoclaim', 'xclaim'];
/** Matches the name of a consuming command anywhere, for example in a script or among a script's arguments. */
export const MENTION = new RegExp(String.raw`\b(?:${CONSUMING.join('|')})\b`, 'i');
/**
 * Matches the start of a request for a consuming command, SELECT or FUNCTION, and captures the request's word count and
 * command name. Also matches a MENTION anywhere else, and then captures nothing.
 */
const REQUEST = new RegExp(
  String.raw`\*(\d{1,3})\r\n\$\d\d?\r\n(${CONSUMING.join('|')}|select|function)(?:\r\n|\r?$)|${MENTION.source}`,
  'gi',
);
/**
 * Matches what follows the command name in a `FUNCTION RESTORE` request. The restored code is compressed, so the scan
 * cannot see whether it calls a consuming command. A payload of 10 bytes does not match: it has only a format version
 * and a checksum, and no code.
 */
const RESTORES_LIBRARY = /\$7\r\nrestore\r\n\$(?!10\r)\d+\r/iy;
/**
 * This many bytes at the end of a chunk of client input are scanned again with the next chunk, because a request may
 * span both chunks. Nothing is scanned again after a chunk that seems complete: it is smaller than OVERLAP, it ends
 * with a newline, and it does not end inside a request that the scan has matched.
 */
const OVERLAP = 1024;
/**
 * The number of times that `repair` tries a guess before dropping the guess. One try is not enough, because the server
 * may not have executed the client's request yet.
 */
const TRIES = 8;
const MAX_GUESSES = 10_000;
/**
 * Each guess is stored under the number of the client connection that caused it. Guesses without a connection are
 * stored under these numbers:
 * - NO_CONNECTION: a guess about the new key of a renamed or copied stream.
 * - MONITORED: a guess about a command that `MONITOR` has reported (command-monitor.ts).
 */
const NO_CONNECTION = -1;
const MONITORED = -2;
/**
 * How many extra pending entries a repair examines, beyond the COUNT that an XREADGROUP asked for. The repair must find
 * the entries that were delivered again. But the consumer may have claimed other entries since, and those may be listed
 * first.
 */
const CLAIMED_MEANWHILE = 32;

/**
 * The Lua script that repairs one guess on the leader's server. ARGV is the database, key, group and consumer.
 * - With only these four arguments, it replicates the consumer's creation. If the consumer has no pending entries, the
 *   script deletes it with replication turned off, and creates it again with replication turned on.
 * - With `from` and `count` as well, it examines up to `count` of the consumer's pending entries after the id `from`.
 *   For each entry that was delivered more than once, it replicates the delivery count by XCLAIM.
 *
 * The guessed database may be wrong, so the script searches all databases. The result covers only the guessed database.
 * - With four arguments, the result is 1 if the consumer exists.
 * - With six arguments, the result is 1 if a delivery count was replicated.
 */
const REPLICATE_CONSUMER = `#!lua flags=allow-oom
local guessed, key, group, consumer, from, count = unpack(ARGV)
local found = {}
local function has(list, name)
  for _, item in ipairs(list) do if item[2] == name then return item end end
end
for database in string.gmatch(redis.call('INFO', 'keyspace'), 'db(%d+):') do
  redis.call('SELECT', database)
  local own = redis.call('TYPE', key).ok == 'stream' and has(redis.call('XINFO', 'GROUPS', key), group)
    and has(redis.call('XINFO', 'CONSUMERS', key, group), consumer)
  if own and from then
    for _, entry in ipairs(redis.pcall('XPENDING', key, group, '(' .. from, '+', count, consumer)) do
      local id, _, idle, deliveries = unpack(entry)
      if deliveries > 1 and #redis.call('XRANGE', key, id, id) > 0 then
        redis.call('XCLAIM', key, group, consumer, 0, id, 'IDLE', idle, 'RETRYCOUNT', deliveries, 'JUSTID')
        found[database] = 1
      end
    end
  elseif own then
    found[database] = 1
    if own[4] == 0 then
      redis.set_repl(redis.REPL_NONE)
      redis.call('XGROUP', 'DELCONSUMER', key, group, consumer)
      redis.set_repl(redis.REPL_ALL)
      redis.call('XGROUP', 'CREATECONSUMER', key, group, consumer)
    end
  end
end
return found[guessed]`;

/** The arguments of REPLICATE_CONSUMER, as Latin-1 strings. */
type Guess = readonly [database: string, key: string, group: string, consumer: string, ...delivery: string[]];

export class ConsumerWatch {
  /** The commands that can move, replace or remove consumers. Pass them to `see` when Redis replicates them. */
  static readonly NAMES = ['xgroup', 'rename', 'renamenx', 'copy', 'move', 'restore', 'swapdb'];
  /** The "open" guesses, which still need a repair. The map's key is the JSON of `[connection number, guess]`. */
  readonly #open = new Map<string, { readonly guess: Guess; tries: number }>();
  /**
   * The "settled" guesses, whose consumers are known to be replicated, keyed like `#open`. A request that yields a
   * settled guess needs no repair.
   */
  readonly #settled = new Map<string, Guess>();
  /** The stream keys of the guesses in `#settled`. */
  readonly #keys = new Set<string>();
  /**
   * The guesses that the last repair tried. If their stream is renamed or copied, these guesses are needed for the new
   * key. The news of that change may arrive after the repair has removed the guesses from `#open`.
   */
  #asked: readonly Guess[] = [];
  #connections = 0;

  get isEmpty(): boolean {
    return this.#open.size === 0;
  }

  /** The stream keys of the guesses that still need a repair. */
  get streams(): readonly string[] {
    return [...this.#open.values()].map(({ guess: [, key] }) => key);
  }

  /**
   * Returns a function that scans the requests of one connection and records guesses. Pass it every chunk that the
   * connection receives. It returns true if the chunk may cause consuming commands that the scan cannot parse, for
   * example because the chunk loads a script that mentions such a command.
   */
  watch(): (requests: Buffer) => boolean {
    const connection = this.#connections++;
    let rest = '';
    let database = '0';
    /** Records the guesses of one request. Returns false if the request is incomplete. */
    const guess = (name: string, words: readonly string[] | null): boolean => {
      if (words === null) return false;
      if (name === 'select') database = words[0] ?? database;
      else if (name !== 'function') for (const one of guessesIn(database, name, words)) this.#add(connection, one);
      return true;
    };
    return (requests) => {
      const text = rest + requests.toString('latin1');
      const seen = rest.length;
      rest = requests.length < OVERLAP && text.endsWith('\n') ? '' : text.slice(-OVERLAP);
      // Limit the number of words that are parsed per chunk. Otherwise a value full of fake request headers would make
      // the scan parse the same words many times. Real requests never reach the limit:
      // 1. A word takes more than 4 bytes, so `text` holds fewer than `text.length / 4` words.
      // 2. The last request may announce words that have not arrived yet. REQUEST matches word counts up to 999, and
      //    OVERLAP is larger than that.
      let wordsLeft = OVERLAP + text.length / 4;
      let isHidden = false;
      for (let match = REQUEST.exec(text); match !== null; match = REQUEST.exec(text)) {
        const count = Number(match[1]);
        const name = match[2]?.toLowerCase();
        const end = REQUEST.lastIndex;
        isHidden ||= hides(name, text, end, seen);
        if (name === undefined || count > wordsLeft) continue;
        wordsLeft -= count;
        if (!guess(name, wordsAt(text, end, count - 1))) rest = text.slice(-OVERLAP);
      }
      return isHidden;
    };
  }

  /** Records a command that `MONITOR` has reported. The server has already executed it, so one try is enough. */
  executed(database: string, name: string, words: readonly string[]): void {
    for (const guess of guessesIn(database, name, words)) {
      const id = JSON.stringify([MONITORED, guess]);
      if (!this.#settled.has(id)) this.#open.set(id, { guess: JSON.parse(id)[1], tries: 1 });
    }
  }

  /** Updates the guesses for a command from the replication stream that moves, replaces or removes consumers. */
  see(effect: Effect): void {
    if (['rename', 'renamenx', 'copy'].includes(effect.name)) this.#follow(effect);
    if (this.#keys.size > 0 && ConsumerWatch.NAMES.includes(effect.name)) this.#reopen(effect);
  }

  /**
   * Duplicates the guesses about a renamed or copied stream for the stream's new key. Any consumers that were not yet
   * replicated are now under that key.
   */
  #follow({ words }: Effect): void {
    if (this.isEmpty && this.#asked.length === 0) return;
    const [from, to = ''] = words.slice(0, 2).map((word) => word.toString('latin1'));
    for (const [database, key, ...rest] of [...this.#asked, ...[...this.#open.values()].map(({ guess }) => guess)])
      if (key === from && key !== to) this.#add(NO_CONNECTION, [database, to, ...rest]);
  }

  /**
   * Reopens the settled guesses about a stream that was replaced or has lost a consumer. Just forgetting them is not
   * enough. A request may already have created the consumer again, and the scan has ignored that request because its
   * guess was still settled.
   */
  #reopen({ name, words }: Effect): void {
    if (name === 'xgroup' && !['create', 'delconsumer'].includes(keyword(words[0]))) return;
    const key = words[name === 'move' || name === 'restore' ? 0 : 1]?.toString('latin1') ?? '';
    if (name !== 'swapdb' && !this.#keys.delete(key)) return;
    for (const [id, guess] of this.#settled) {
      if (name !== 'swapdb' && guess[1] !== key) continue;
      this.#settled.delete(id);
      this.#open.set(id, { guess, tries: TRIES });
    }
  }

  /** Runs REPLICATE_CONSUMER for every open guess. `call` sends a command to the leader's server. */
  async repair(call: (bytes: Buffer) => Promise<unknown>): Promise<void> {
    if (this.#settled.size > MAX_GUESSES) {
      this.#settled.clear();
      this.#keys.clear();
    }
    this.#asked = [...this.#open.values()].map(({ guess }) => guess);
    const asked = [...this.#open].map(async ([id, open]) => {
      const { guess } = open;
      const words = guess.map((word) => Buffer.from(word, 'latin1'));
      const isFound = (await call(resp.command('EVAL', REPLICATE_CONSUMER, '0', ...words))) === 1;
      if (isFound && guess.length === 4) {
        this.#settled.set(id, guess);
        this.#keys.add(guess[1]);
      }
      if ((isFound || --open.tries === 0) && this.#open.get(id) === open) this.#open.delete(id);
    });
    await Promise.all(asked);
  }

  #add(connection: number, guess: Guess): void {
    const id = JSON.stringify([connection, guess]);
    // Store a copy of the guess, parsed from the id. The original strings are slices of the chunk's text, and would
    // keep V8 from freeing the whole text.
    if (!this.#settled.has(id) && this.#open.size < MAX_GUESSES && id.length < 4 * OVERLAP)
      this.#open.set(id, { guess: JSON.parse(id)[1], tries: TRIES });
  }
}

/**
 * Returns whether a match of REQUEST may lead to a consuming command that the scan cannot parse. That is so for a
 * MENTION outside a request header, and for `FUNCTION RESTORE`.
 * @param name The command name that the match has captured; undefined for a MENTION.
 * @param end The position in `text` after the match.
 * @param seen The length of the overlap at the start of `text`, which was already checked with the previous chunk.
 */
function hides(name: string | undefined, text: string, end: number, seen: number): boolean {
  if (name === undefined) return end > seen;
  RESTORES_LIBRARY.lastIndex = end;
  return name === 'function' && RESTORES_LIBRARY.test(text);
}

/** Parses `count` bulk strings from position `start` of `text`. Returns null if there are fewer than `count`. */
function wordsAt(text: string, start: number, count: number): readonly string[] | null {
  const header = /\$(\d{1,4})\r\n/y;
  header.lastIndex = start;
  const words: string[] = [];
  while (words.length < count) {
    const end = Number(header.exec(text)?.[1]) + header.lastIndex;
    if (!(end <= text.length)) return null;
    words.push(text.slice(header.lastIndex, end));
    header.lastIndex = end + 2;
  }
  return words;
}

/** Returns the guesses for one consuming command. `words` are its arguments. */
function guessesIn(database: string, name: string, words: readonly string[]): readonly Guess[] {
  const [first = '', second = '', third = ''] = words;
  if (name.toLowerCase() !== 'xreadgroup') return [[database, first, second, third]];
  const options = new Map<string, readonly string[]>();
  let position = 0;
  for (let option = ''; option !== 'streams' && position < words.length; ) {
    option = (words[position++] as string).toLowerCase();
    const width = option === 'group' ? 2 : Number(option !== 'noack' && option !== 'streams');
    options.set(option, words.slice(position, position + width));
    position += width;
  }
  const [group = '', consumer = ''] = options.get('group') ?? [];
  const count = Number(options.get('count')?.[0]);
  const streams = Math.floor((words.length - position) / 2);
  return words.slice(position, position + streams).flatMap((key, stream): readonly Guess[] => {
    const from = words[position + streams + stream] as string;
    const delivery: Guess = [
      database,
      key,
      group,
      consumer,
      from,
      `${count > 0 ? count + CLAIMED_MEANWHILE : Number.MAX_SAFE_INTEGER}`,
    ];
    return from === '>' ? [[database, key, group, consumer]] : [[database, key, group, consumer], delivery];
  });
}
