/**
 * Detects a machine's writes to built-in objects in the thread of a test, where those objects cannot be frozen.
 *
 * A worker freezes `Object`, `Array.prototype` and the others, so a command that writes to one of them throws
 * (typed/guards/built-ins.ts). Freezing cannot be undone, and would break the test's mocks. So `testMachine` records the
 * properties of the same objects before the machine's code runs, and compares them afterwards. It undoes a change, and
 * throws the error that the write would have thrown.
 */
import { builtIns, staysWritable } from '../../typed/guards/built-ins.ts';

type Key = string | symbol;

/**
 * The objects are listed when this file is imported. Later the list would include the test's spies on built-in methods,
 * which change whenever they are called.
 */
const WATCHED = [...builtIns()];

/** The own properties of one built-in object. */
class Properties {
  readonly #object: object;
  #keys: Key[] = [];
  #descriptors: PropertyDescriptor[] = [];

  constructor(object: object) {
    this.#object = object;
  }

  record(): void {
    if (this.#isSame()) return;
    this.#keys = Reflect.ownKeys(this.#object);
    this.#descriptors = this.#keys.map((key) => Object.getOwnPropertyDescriptor(this.#object, key)!);
  }

  /** Undoes the changes since `record`. Returns a message about one of them, or undefined if a worker allows them all. */
  restore(): string | undefined {
    if (this.#isSame()) return undefined;
    const object = this.#object;
    let change: string | undefined;
    for (const key of new Set([...this.#keys, ...Reflect.ownKeys(object)])) {
      const before = this.#descriptors[this.#keys.indexOf(key)];
      if (isSameProperty(before, Object.getOwnPropertyDescriptor(object, key))) continue;
      if (before === undefined) Reflect.deleteProperty(object, key);
      else Reflect.defineProperty(object, key, before);
      if (staysWritable(object, key)) continue;
      change ??=
        before === undefined
          ? `Cannot add property ${String(key)}, object is not extensible`
          : `Cannot assign to read only property '${String(key)}' of a built-in object`;
    }
    return change;
  }

  /** This runs for several hundred objects in each call of a test, so it avoids descriptors where it can. */
  #isSame(): boolean {
    const object = this.#object as Record<Key, unknown>;
    const keys = this.#keys;
    if (Reflect.ownKeys(object).length !== keys.length) return false;
    for (let at = 0; at < keys.length; at++) {
      const before = this.#descriptors[at]!;
      // No assignment can change a read-only property, such as the `name` and `length` of each function.
      if (before.writable === false) continue;
      const key = keys[at]!;
      const isSame = before.writable
        ? Object.is(before.value, object[key])
        : isSameProperty(before, Object.getOwnPropertyDescriptor(object, key));
      if (!isSame) return false;
    }
    return true;
  }
}

const isSameProperty = (one: PropertyDescriptor | undefined, other: PropertyDescriptor | undefined): boolean =>
  one !== undefined && other !== undefined && Object.is(one.value, other.value) && one.get === other.get;

const ALL = WATCHED.map((object) => new Properties(object));

/** Runs `work`, and then undoes what it has changed in the built-in objects. */
export function watchingBuiltIns<Result>(work: () => Result): Result {
  for (const properties of ALL) properties.record();
  try {
    return work();
  } finally {
    for (const properties of ALL) properties.restore();
  }
}

/**
 * Wraps a function of the user's, so that it throws if the machine has changed a built-in object. The function must be
 * called within `watchingBuiltIns`.
 */
export function checkingBuiltIns<Given extends unknown[], Result>(run: (...given: Given) => Result) {
  return (...given: Given): Result => {
    try {
      return run(...given);
    } finally {
      refuseChange();
    }
  };
}

function refuseChange(): void {
  let first: string | undefined;
  for (const properties of ALL) {
    const change = properties.restore();
    first ??= change;
  }
  if (first === undefined) return;
  // The write is over, so its line is not known. The frames of this error would name a wrong line.
  throw Object.assign(new TypeError(first), { stack: `TypeError: ${first}` });
}
