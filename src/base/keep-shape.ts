/**
 * V8 forgets the shape of a class when a full garbage collection finds no instance, and with it all optimized code that uses
 * one. For a class whose instances live for a moment only, that is each full collection. One lasting instance prevents it.
 */
const kept: object[] = [];

/** Keeps one instance of a class of short-lived objects for ever, so that V8 keeps the code that it has optimized for them. */
export function keepShape(instance: object): void {
  kept.push(instance);
}
