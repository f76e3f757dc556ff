/** Posts each reminder to a URL when it is due. A post may be repeated, so the receiver should skip known ids. */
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
      // Only the leader is woken. If `wake` rejects, `scriptorium check` reports that, and `wake` is called again.
      async wake() {
        const { next } = state;
        const signal = AbortSignal.timeout(5000);
        const response = await fetch(url, { method: 'POST', body: JSON.stringify(next), signal });
        await response.body?.cancel();
        if (!response.ok) throw new Error(`${url} answers ${response.status}`);
        await worker.client.propose(encode({ sent: next?.id }), { evenIfFull: true });
      },
      // This refuses writes while too many reminders are pending. A burst may exceed the limit before the next report.
      admit: () => (state.count < MAX_PENDING ? null : 'too many reminders are pending'),
      status: () => ({ stats: { pending: state.count } }),
      metrics: () => [gauge('reminders_pending', 'Reminders that are not sent yet.', state.count)],
    };
  };
}
