/** Sends one object to several scribes at the pace of the fastest quorum. The others fetch it later from their peers. */
import { ScriptoriumError } from '../../base/errors.ts';
import type { ObjectCall } from '../../wire/object-protocol.ts';
import type { Descriptor } from '../../wire/objects.ts';
import { ask, failure, gather, type ObjectHolder } from './object-links.ts';

/** Number of blocks that a scribe writes at once. More would delay the log's own writes on the same disk. */
const BLOCKS_TO_WRITE = 2;
/** A scribe that is more blocks behind the quorum is left behind, because they all wait in memory. */
const MAX_BLOCKS_BEHIND = 32;

type Receiver = ObjectHolder & { close(): void };

/** The upload to one scribe. */
class Upload {
  readonly address: string;
  /** Why it has failed; null if it has not. */
  error: unknown = null;
  /** Number of calls that the scribe has not answered yet, sent or not. */
  behind = 0;
  readonly #link: Receiver;
  readonly #changed: () => void;
  /** The newest calls. Each is sent when the one BLOCKS_TO_WRITE before it has ended. */
  readonly #last: Promise<void>[] = [];

  constructor(link: Receiver, changed: () => void) {
    this.address = link.address;
    this.#link = link;
    this.#changed = changed;
  }

  /** Resolves when this call and all before it have ended, in success or not. */
  send(call: ObjectCall): Promise<void> {
    this.behind++;
    const turn = this.#last.length < BLOCKS_TO_WRITE ? undefined : this.#last.shift();
    const before = this.#last.at(-1);
    const ended = Promise.resolve(turn).then(async () => {
      if (this.error === null) await ask(this.#link, call, 'objectStored').catch((error) => this.fail(error));
      await before;
      this.behind--;
      this.#changed();
    });
    this.#last.push(ended);
    return ended;
  }

  /** Closing the link has the scribe drop what it has received. */
  fail(error: unknown): void {
    this.error ??= error;
    this.#link.close();
    this.#changed();
  }
}

export class ObjectWriter {
  readonly #uploads: readonly Upload[];
  readonly #quorum: number;
  #blocks = 0;
  #wake = (): void => {};

  constructor(links: readonly Receiver[], quorum: number) {
    this.#uploads = links.map((link) => new Upload(link, () => this.#wake()));
    this.#quorum = quorum;
  }

  /** Sends a copy of the next block. Resolves when a quorum has room for another one. Rejects if no quorum is left. */
  async write(block: Uint8Array): Promise<void> {
    const call = { kind: 'writeBlock', block: this.#blocks++, bytes: new Uint8Array(block) } as const;
    for (const upload of this.#going) void upload.send(call);
    while (this.#going.filter(({ behind }) => behind < BLOCKS_TO_WRITE).length < this.#quorum) {
      if (this.#going.length < this.#quorum) throw this.#failure();
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
    for (const upload of this.#going)
      if (upload.behind > MAX_BLOCKS_BEHIND) upload.fail(new ScriptoriumError('UNREACHABLE', 'it is too slow'));
  }

  /** Resolves when a quorum has the object durably. Rejects with the errors of the scribes otherwise. */
  async complete(descriptor: Descriptor): Promise<void> {
    const { answers } = await gather(this.#going, this.#quorum, async (upload) => {
      await upload.send({ kind: 'completeObject', descriptor });
      if (upload.error !== null) throw upload.error;
    });
    if (answers.length < this.#quorum) throw this.#failure();
  }

  get #going(): readonly Upload[] {
    return this.#uploads.filter(({ error }) => error === null);
  }

  /** Nothing relies on an object before a quorum has it. So it counts as not stored, even if some scribes keep it. */
  #failure(): Error {
    const failed = this.#uploads.filter(({ error }) => error !== null);
    return failure(`it takes ${this.#quorum} of ${this.#uploads.length} scribes to store this`, failed, 'not-executed');
  }
}
