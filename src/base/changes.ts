/** Tells whoever watches the servers of this thread that their leader, their members or their troubles may have changed. */
import { channel } from 'node:diagnostics_channel';

const changes = channel('scriptorium:change');

export const announceChange = (): void => changes.publish(null);

/** `listener` is called in the middle of a server's work, so it should look later. */
export const onChange = (listener: () => void): void => changes.subscribe(listener);
