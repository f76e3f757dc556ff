/**
 * Aborts the signal of a message from `receive` or `consume`. Those calls do not know when the application is done with
 * a message, and most applications never read its signal. So the watch begins when the signal is first read, and ends
 * when the message is acknowledged or released, or its deadline passes. (`work` watches its own messages; see work.ts.)
 */
import { onAbort } from '../../../base/abort.ts';
import { systemClock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import type { LogService } from '../../../node/client/log-service.ts';
import type { Message } from './message.ts';
import { MAX_TIMER_MILLIS, type Reservation } from './reservation.ts';

/** The time from the abort of a consumer's own signal until the signals of its messages are aborted. */
export const DEFAULT_GRACE_MILLIS = 2000;
/** The messages of the reasons CLOSED and FENCED. */
export const CLOSED = 'the client was closed or the node was stopped; the record will be delivered again';
export const LOST = "the record's deadline has passed or its group is gone, so another consumer may have the record";
const STOPPING = 'the consumer is stopping; release the record, and its delivery is not counted';

/** @param stop The signal with which the application stops its consumer, if it has one. */
export function watchMessage(
  message: Message<unknown>,
  reservation: Reservation,
  service: LogService,
  stop: AbortSignal | undefined,
): void {
  if (reservation.mayBeSettled) return;
  const releases: ((() => void) | undefined)[] = [];
  let cancelDeadline = (): void => {};
  const end = (): void => {
    reservation.onChange = null;
    cancelDeadline();
    for (const release of releases.splice(0)) release?.();
  };
  const watchDeadline = (): void => {
    cancelDeadline();
    const millis = reservation.heldUntil - systemClock.now();
    if (!reservation.mayBeSettled && millis > 0)
      cancelDeadline = systemClock.setTimer(Math.min(Math.ceil(millis), MAX_TIMER_MILLIS), watchDeadline);
    else {
      end();
      if (!reservation.isEnding) message.interrupt(new ScriptoriumError('FENCED', LOST));
    }
  };
  const beginGrace = (millis: number): void => {
    const interrupt = (): void => {
      // A node's drain need not wait for this message any more. If it is still held then, the node gives it back.
      releaseDrain?.();
      message.interrupt(new ScriptoriumError('ABORTED', STOPPING));
    };
    releases.push(systemClock.setTimer(millis, interrupt));
  };
  const onNodeStop = (): void => beginGrace((service.drainMillis ?? 0) / 2);
  const onOwnStop = (): void => beginGrace(DEFAULT_GRACE_MILLIS);
  const releaseDrain = service.onStop?.(onNodeStop);
  const forgetClose = service.onClose?.(() => {
    end();
    const givenBack = reservation.cancel();
    message.interrupt(new ScriptoriumError('CLOSED', CLOSED));
    return givenBack;
  });
  releases.push(releaseDrain, forgetClose, onAbort(stop, onOwnStop));
  if (service.drainMillis !== undefined) onNodeStop();
  if (stop?.aborted === true) onOwnStop();
  reservation.onChange = watchDeadline;
  watchDeadline();
}
