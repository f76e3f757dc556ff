/** Posts each reminder to a URL when it is due. That happens at least once, so the receiver should skip ids that it knows. */
import { gauge, type ServiceFactory } from 'scriptorium/service';
import { encode, type Reminder } from './machine.ts';

const MAX_PENDING = 1000;

export function reminderService(url: string): ServiceFactory {
  return (worker) => {
    let state: { count: number; next?: Reminder } = { count: 0 };
    return {
      applied(report: typeof state = { count: 0 }) {
        state = report;
        worker.wakeAt(state.next?.dueMillis ?? null);
        worker.resumeWrites();
      },
      // Only the leader is woken. If this rejects, `scriptorium check` says so, and it is called again.
      async wake() {
        const { next } = state;
        const signal = AbortSignal.timeout(5000);
        const response = await fetch(url, { method: 'POST', body: JSON.stringify(next), signal });
        await response.body?.cancel();
        if (!response.ok) throw new Error(`${url} answers ${response.status}`);
        await worker.client.propose(encode({ sent: next?.id }), { evenIfFull: true });
      },
      // It slows writers down, but a burst may pass before the next report.
      admit: () => (state.count < MAX_PENDING ? null : 'too many reminders are pending'),
      status: () => ({ stats: { pending: state.count } }),
      metrics: () => [gauge('reminders_pending', 'Reminders that are not sent yet.', state.count)],
    };
  };
}
