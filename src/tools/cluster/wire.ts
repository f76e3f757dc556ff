/**
 * Network emulation. One direction of a connection: passes bytes on in order, as late and as slowly as a network would, or
 * holds them back.
 */
import { Transform, type TransformCallback } from 'node:stream';

/** What passing through costs, each way. */
export interface LinkSpeed {
  /** Default 0. */
  readonly delayMillis?: number;
  /** Default without bound. */
  readonly bytesPerSecond?: number;
}

export class Wire extends Transform {
  speed: LinkSpeed;
  readonly #underWay: { readonly piece: Buffer; readonly due: number }[] = [];
  /** When everything that was taken so far has been sent, however long it is under way then. */
  #sentBy = 0;
  #held = false;
  /** Takes the next piece, once nothing is held back any more. */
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
    // A sender must feel that nothing passes, or it would fill this process's memory.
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
