/**
 * Emulates one direction of a network connection, for relay.ts. A `Wire` passes bytes on in order, with a delay and a
 * bandwidth limit. It can also hold all bytes back, as a partition does.
 */
import { Transform, type TransformCallback } from 'node:stream';

/** The delay and bandwidth of a link, in each direction. */
export interface LinkSpeed {
  /** Default 0. */
  readonly delayMillis?: number;
  /** Default: unlimited. */
  readonly bytesPerSecond?: number;
}

export class Wire extends Transform {
  speed: LinkSpeed;
  readonly #underWay: { readonly piece: Buffer; readonly due: number }[] = [];
  /** The time at which the last accepted byte will have been sent, given the bandwidth limit. Excludes the delay. */
  #sentBy = 0;
  #held = false;
  /** The callback that lets the sender write its next piece. It waits here while the wire is held, until `release`. */
  #goOn: (() => void) | null = null;
  #ended: TransformCallback | null = null;
  #timer: NodeJS.Timeout | null = null;

  constructor(speed: LinkSpeed) {
    super();
    this.speed = speed;
  }

  get held(): boolean {
    return this.#held;
  }

  hold(): void {
    this.#held = true;
  }

  release(): void {
    this.#held = false;
    this.#deliver();
    const goOn = this.#goOn;
    this.#goOn = null;
    goOn?.();
  }

  override _transform(piece: Buffer, _encoding: BufferEncoding, done: TransformCallback): void {
    const { delayMillis = 0, bytesPerSecond = Number.POSITIVE_INFINITY } = this.speed;
    const now = performance.now();
    this.#sentBy = Math.max(this.#sentBy, now) + (piece.length / bytesPerSecond) * 1000;
    const due = Math.max(this.#sentBy + delayMillis, this.#underWay.at(-1)?.due ?? 0);
    this.#underWay.push({ piece, due });
    this.#deliver();
    // Apply backpressure while the wire is held. Otherwise the sender would fill this process's memory.
    if (this.#held) this.#goOn = () => done();
    else if (this.#sentBy > now) setTimeout(done, this.#sentBy - now);
    else done();
  }

  override _flush(done: TransformCallback): void {
    this.#ended = done;
    this.#deliver();
  }

  override _destroy(error: Error | null, done: (error?: Error | null) => void): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#underWay.length = 0;
    done(error);
  }

  #deliver(): void {
    if (this.#held || this.destroyed) return;
    const now = performance.now();
    while (this.#underWay.length > 0 && this.#underWay[0]!.due <= now) this.push(this.#underWay.shift()!.piece);
    const [next] = this.#underWay;
    if (next !== undefined)
      this.#timer ??= setTimeout(() => {
        this.#timer = null;
        this.#deliver();
      }, next.due - now);
    else if (this.#ended !== null) {
      const ended = this.#ended;
      this.#ended = null;
      ended();
    }
  }
}
