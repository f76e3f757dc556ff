/** The state machine for the tests of logs, metrics and traces. */
import type { StandardSchemaV1 } from '@standard-schema/spec';
import { defineMachine, Refusal } from 'scriptorium/machine';

const NUMBER: StandardSchemaV1<number> = {
  '~standard': {
    version: 1,
    vendor: 'test',
    validate: (value) => (typeof value === 'number' ? { value } : { issues: [{ message: 'no number' }] }),
  },
};

export default defineMachine({
  name: 'desk',
  state: () => ({ count: 0 }),
  events: { jobs: NUMBER, reminders: NUMBER },
  timers: (command) => ({
    /** Emits a reminder, and sets itself again until `left` is 0. */
    remind: command(NUMBER, (_state, left, context) => {
      context.log.info({ left }, 'reminding');
      context.emit('reminders', left);
      if (left > 0) context.after(0, 'remind', left - 1);
    }),
    fail: command((): void => {
      throw new RangeError('the timer is broken');
    }),
  }),
  commands: (command) => ({
    tick: command((state) => ++state.count),
    order: command(NUMBER, (state, job, context) => {
      context.log.info({ job }, 'ordered');
      context.emit('jobs', job);
      return ++state.count;
    }),
    orderMany: command(NUMBER, (_state, count, { emit }) => {
      for (let job = 0; job < count; job++) emit('jobs', job);
    }),
    print: command((state) => console.log(`printed at ${++state.count}`)),
    chain: command(NUMBER, (_state, length, context) => context.after(0, 'remind', length - 1)),
    remindIn: command(NUMBER, (_state, millis, context) => context.after(millis, 'remind', 0, { id: 'reminder' })),
    remindMany: command(NUMBER, (_state, count, context) => {
      for (let at = 0; at < count; at++) context.after(10 ** 9, 'remind', 0);
    }),
    cancel: command((_state, _input, context) => context.cancel('reminder')),
    failLater: command((_state, _input, context) => context.after(0, 'fail')),
    crash: command((_state, _input, { log }): void => {
      log.warn('about to crash');
      throw new TypeError('the command is broken');
    }),
    refuse: command((_state, _input, { log }): void => {
      log.info('about to refuse');
      throw new Refusal('NO');
    }),
  }),
  queries: (query) => ({ count: query((state) => state.count) }),
});
