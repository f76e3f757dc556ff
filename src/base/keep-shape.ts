/**
 * Works around a cause of deoptimization in V8. When a full garbage collection finds no instance of a class, V8
 * discards the class's hidden class (its "shape") and all optimized code that depends on it. For a class whose
 * instances are short-lived, this happens at every full collection. Keeping one instance alive prevents it.
 */
const kept: object[] = [];

/** Keeps `instance` alive for ever, so that V8 keeps the optimized code for its class. */
export function keepShape(instance: object): void {
  kept.push(instance);
}
