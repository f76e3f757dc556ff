/**
 * Parses the requests of Redis clients, which are untrusted. Unlike the available libraries, this parser allocates
 * memory only for bytes that have arrived, never for a length that a client declares (N01, N05). A request that exceeds
 * a size limit is reported as `TooLarge` and skipped, and the connection stays usable.
 *
 * A request is a list of "words": the command's name and its arguments. `GET key` has two words, and is normally sent
 * as `*2\r\n$3\r\nGET\r\n$3\r\nkey\r\n`, in which `*2` declares the number of words and `$3` the length of a word.
 */

const MAX_WORD_BYTES = 1024 * 1024;
const MAX_REQUEST_BYTES = MAX_WORD_BYTES + 64 * 1024;
const MAX_WORDS = 64 * 1024;
/** Maximum length of a request that is sent as a line of text, for example typed into telnet. */
const MAX_INLINE_BYTES = 64 * 1024;
/** The limits for a request before the client has authenticated: the number of words, and the size of each word. */
const BEFORE_AUTH = { words: 10, bytes: 16 * 1024 } as const;

/** Thrown if a client sends invalid data. The connection must then be closed. */
export class ProtocolError extends Error {}

/** Stands in for a request that exceeded a size limit and was skipped. */
export class TooLarge {
  /** Which limit the request has exceeded. */
  readonly reason: string;

  constructor(reason: string) {
    this.reason = reason;
  }
}

/** The name and the arguments of a command, or the reason why the request was skipped. */
export type Request = readonly Buffer[] | TooLarge;

const CARRIAGE_RETURN = 13;
const LINE_FEED = 10;
/** Maximum length in bytes of a line that declares a length, such as `$5`. */
const MAX_LENGTH_LINE = 32;
/**
 * The largest word count and word length that a request may declare. A request that declares more is not skipped as
 * `TooLarge`, but causes a ProtocolError.
 */
const MAX_DECLARED_WORDS = 2 ** 31 - 1;
const MAX_DECLARED_BYTES = 512 * 1024 * 1024;

/** The key-value store adds a header of this size to each word that it logs. MAX_REQUEST_BYTES includes the headers. */
const WORD_HEADER_BYTES = 4;

const EMPTY: Buffer = Buffer.alloc(0);

/** Parses the requests of a client that is not trusted. A request may have about 1 MiB. */
export class RequestParser {
  /** Returns true until the client authenticates. Until then, a request that exceeds BEFORE_AUTH is a ProtocolError. */
  readonly #isUnauthenticated: () => boolean;
  #bytes = EMPTY;
  #offset = 0;
  #chunks: Buffer[] = [];
  #chunkBytes = 0;
  /**
   * How many bytes `#chunks` must hold before parsing can continue. A long word arrives in many chunks. Waiting for the
   * whole word lets the parser concatenate the chunks once, rather than each time a chunk arrives.
   */
  #needed = 0;
  /** Number of words of the current request that have not arrived yet. `#words` holds those that have arrived. */
  #missing = 0;
  #words: Buffer[] = [];
  #wordBytes = 0;
  #refused = false;
  /** Bytes of a `TooLarge` request that must still be skipped. For a line of text, `#skipsLine` is set instead. */
  #skipping = 0;
  #skipsLine = false;

  constructor(isUnauthenticated: () => boolean = () => false) {
    this.#isUnauthenticated = isUnauthenticated;
  }

  /**
   * Parses bytes from a client, and calls `request` for each complete request. Throws ProtocolError on invalid data. If
   * `isFull` returns true, parsing stops and the unparsed bytes are returned. The caller must pass them to `push` again
   * before any newer bytes.
   */
  push(chunk: Buffer, request: (request: Request) => void, isFull = (): boolean => false): Buffer {
    this.#chunks.push(chunk);
    this.#chunkBytes += chunk.length;
    if (this.#chunkBytes < this.#needed) return EMPTY;
    this.#bytes = this.#chunks.length === 1 ? chunk : Buffer.concat(this.#chunks);
    this.#offset = 0;
    this.#needed = 0;
    let hasStopped = false;
    while (!hasStopped && this.#step(request)) hasStopped = isFull();
    const rest = this.#bytes.subarray(this.#offset);
    this.#bytes = EMPTY;
    this.#chunks = hasStopped || rest.length === 0 ? [] : [rest];
    this.#chunkBytes = hasStopped ? 0 : rest.length;
    return hasStopped ? rest : EMPTY;
  }

  /** Parses the next line or word of a request. Returns false if more bytes must arrive first. */
  #step(request: (request: Request) => void): boolean {
    if (this.#skipsLine || this.#skipping > 0) this.#skip();
    if (this.#offset >= this.#bytes.length) return false;
    if (this.#missing > 0) {
      if (!this.#readWord(request)) return false;
    } else if (this.#bytes[this.#offset] === 0x2a) {
      if (!this.#readCount(request)) return false;
    } else if (!this.#readInline(request)) return false;
    if (this.#missing > 0) return true;
    const words = this.#words;
    this.#words = [];
    this.#wordBytes = 0;
    this.#refused = false;
    if (words.length > 0) request(words);
    return true;
  }

  #skip(): void {
    if (this.#skipsLine) {
      const end = this.#bytes.indexOf(LINE_FEED, this.#offset);
      this.#skipsLine = end < 0;
      this.#offset = end < 0 ? this.#bytes.length : end + 1;
      return;
    }
    const skipped = Math.min(this.#skipping, this.#bytes.length - this.#offset);
    this.#offset += skipped;
    this.#skipping -= skipped;
  }

  #refuse(request: (request: Request) => void, reason: string): void {
    if (!this.#refused) request(new TooLarge(reason));
    this.#refused = true;
    this.#words = [];
  }

  #readInline(request: (request: Request) => void): boolean {
    const end = this.#bytes.indexOf(LINE_FEED, this.#offset);
    if ((end < 0 ? this.#bytes.length : end) - this.#offset > MAX_INLINE_BYTES) {
      request(new TooLarge(`a request typed as a line has at most ${MAX_INLINE_BYTES} bytes`));
      this.#skipsLine = true;
      return true;
    }
    const line = this.#readLine(MAX_INLINE_BYTES, '');
    if (line === null) return false;
    this.#words = splitLine(line.toString('latin1'));
    return true;
  }

  #readCount(request: (request: Request) => void): boolean {
    const line = this.#readLine(MAX_LENGTH_LINE, 'too big mbulk count string');
    if (line === null) return false;
    const count = lengthIn(line, MAX_DECLARED_WORDS);
    if (count === null) throw new ProtocolError('invalid multibulk length');
    if (count > BEFORE_AUTH.words && this.#isUnauthenticated())
      throw new ProtocolError('unauthenticated multibulk length');
    this.#missing = Math.max(0, count);
    if (count > MAX_WORDS) this.#refuse(request, `a request has at most ${MAX_WORDS} words, this one has ${count}`);
    return true;
  }

  #readWord(request: (request: Request) => void): boolean {
    const start = this.#offset;
    const type = this.#bytes[start] as number;
    if (type !== 0x24) throw new ProtocolError(`expected '$', got '${String.fromCharCode(type)}'`);
    const line = this.#readLine(MAX_LENGTH_LINE, 'too big bulk count string');
    if (line === null) return false;
    const length = lengthIn(line, MAX_DECLARED_BYTES);
    if (length === null || length < 0) throw new ProtocolError('invalid bulk length');
    if (length > BEFORE_AUTH.bytes && this.#isUnauthenticated()) throw new ProtocolError('unauthenticated bulk length');
    if (length > MAX_WORD_BYTES)
      this.#refuse(request, `a word of a request has at most ${MAX_WORD_BYTES} bytes, this one has ${length}`);
    else if (this.#wordBytes + length > MAX_REQUEST_BYTES)
      this.#refuse(request, `the words of a request have at most ${MAX_REQUEST_BYTES} bytes together`);
    if (this.#refused) {
      this.#skipping = length + 2;
      this.#missing--;
      return true;
    }
    const end = this.#offset + length;
    if (end + 2 > this.#bytes.length) {
      this.#needed = end + 2 - start;
      this.#offset = start;
      return false;
    }
    if (this.#bytes[end] !== CARRIAGE_RETURN || this.#bytes[end + 1] !== LINE_FEED)
      throw new ProtocolError('expected CRLF after a bulk string');
    this.#words.push(this.#bytes.subarray(this.#offset, end));
    this.#wordBytes += length + WORD_HEADER_BYTES;
    this.#missing--;
    this.#offset = end + 2;
    return true;
  }

  #readLine(limit: number, tooLong: string): Buffer | null {
    const end = this.#bytes.indexOf(LINE_FEED, this.#offset);
    if ((end < 0 ? this.#bytes.length : end) - this.#offset > limit) throw new ProtocolError(tooLong);
    if (end < 0) return null;
    const hasReturn = end > this.#offset && this.#bytes[end - 1] === CARRIAGE_RETURN;
    const line = this.#bytes.subarray(this.#offset, hasReturn ? end - 1 : end);
    this.#offset = end + 1;
    return line;
  }
}

/** Parses the number in a line such as `*3` or `$5`. Returns null if the number is invalid or above `limit`. */
function lengthIn(line: Buffer, limit: number): number | null {
  const text = line.toString('latin1', 1);
  if (!/^-?[0-9]{1,10}$/.test(text)) return null;
  const length = Number(text);
  return length > limit ? null : length;
}

const ESCAPES: Readonly<Record<string, string>> = { n: '\n', r: '\r', t: '\t', b: '\b', a: '\x07' };

/** Splits a line of text into words at spaces. Text in single or double quotes is one word, as in a shell. */
function splitLine(line: string): Buffer[] {
  const words: Buffer[] = [];
  const pattern = /\s*(?:"((?:[^"\\]|\\.)*)"|'((?:[^'\\]|\\.)*)'|([^\s"']+))(?=\s|$)/sy;
  const text = line.trimEnd();
  while (pattern.lastIndex < text.length) {
    const match = pattern.exec(text);
    if (match === null) throw new ProtocolError('unbalanced quotes in request');
    const [, doubled, single, bare] = match;
    const word = doubled !== undefined ? unquote(doubled) : (single?.replaceAll("\\'", "'") ?? bare ?? '');
    words.push(Buffer.from(word, 'latin1'));
  }
  return words;
}

const unquote = (text: string): string =>
  text.replace(/\\(?:x([0-9a-fA-F]{2})|(.))/gs, (_, hex: string | undefined, character: string) =>
    hex === undefined ? (ESCAPES[character] ?? character) : String.fromCharCode(Number.parseInt(hex, 16)),
  );
