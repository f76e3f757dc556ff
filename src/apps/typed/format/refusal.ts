/** `Refusal`, the error that a typed machine's command or query throws to refuse a call on purpose. */

/**
 * Marks refusals, so that they are recognized without comparing classes. The machine's thread, a bundled client and a
 * test runner may each have their own copy of the class.
 */
const BRAND = Symbol.for('scriptorium.Refusal');

/**
 * Thrown by a command or query to refuse a call. The command changes nothing, and its caller gets a `Refusal` with the
 * same code and data.
 */
export class Refusal<Code extends string = string, Data = unknown> extends Error {
  /** Always `Refusal`. */
  override readonly name = 'Refusal';
  /** A command that is refused has changed nothing. */
  readonly outcome = 'not-executed';
  /** Why the call was refused, as a string that the calling program can compare. */
  readonly code: Code;
  /** The details that the handler passed to the constructor. */
  readonly data: Data;

  /**
   * @param data - Details for the caller: any plain data that a state may hold.
   * @throws A TypeError if `code` is not a string.
   * @example
   * if (state.seats.has(seat)) throw new Refusal('TAKEN', { seat });
   */
  constructor(code: Code, data?: Data) {
    if (typeof code !== 'string') throw new TypeError('the code of a Refusal must be a string');
    super(code);
    this.code = code;
    this.data = data as Data;
  }
}
Object.defineProperty(Refusal.prototype, BRAND, { value: true });
// Make `instanceof Refusal` test for BRAND. An application may bundle its own copy of this class, while its embedded
// node throws instances of the class in the installed package.
Object.defineProperty(Refusal, Symbol.hasInstance, {
  value(this: typeof Refusal, value: object) {
    return this === Refusal ? isRefusal(value) : Object.prototype.isPrototypeOf.call(this.prototype, value);
  },
});

/**
 * Returns true if `error` is a `Refusal`. If `code` is given, the refusal must also have that code.
 * @example
 * if (isRefusal(error, 'TAKEN')) console.log(error.data);
 */
export function isRefusal<Code extends string = string>(error: unknown, code?: Code): error is Refusal<Code> {
  const isBranded = typeof error === 'object' && error !== null && BRAND in error;
  return isBranded && (code === undefined || (error as unknown as Refusal).code === code);
}
