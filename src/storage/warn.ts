/** Warnings of `scriptorium/journal`, which has no logger. What endangers data must not depend on a call of `stats`. */

const warned = new Set<string>();

/** Emits a warning of the process, once for each message. */
export function warn(message: string): void {
  if (warned.has(message)) return;
  warned.add(message);
  process.emitWarning(message, 'ScriptoriumWarning');
}
