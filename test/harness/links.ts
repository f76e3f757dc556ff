/** A fake for the links of a worker's driver, which passes every outgoing message to a function of the test. */
import type { Send } from '../../src/core/effects.ts';

export const linksThrough = (send: (one: Send) => void) => ({
  sendAll: (sends: readonly Send[]): void => sends.forEach((one) => void send(one)),
  cork: (): void => {},
  uncork: (): void => {},
  awaitQuorum(): void {},
  heldMillisOf: (): number => 0,
});
