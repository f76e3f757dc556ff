/** The state machine that the tests of embedded nodes run: a counter, and a named log of jobs. */
import type { StandardSchemaV1 } from '@standard-schema/spec';
import { defineMachine, Refusal } from 'scriptorium/machine';

/** A handwritten schema, because a schema library would take longer to load than these tests run. */
const NUMBER: StandardSchemaV1<number> = {
  '~standard': {
    version: 1,
    vendor: 'test',
    validate: (value) => (typeof value === 'number' ? { value } : { issues: [{ message: 'no number' }] }),
  },
};

export default defineMachine({
  name: 'tally',
  state: () => ({ count: 0 }),
  events: { jobs: NUMBER },
  commands: (command) => ({
    tick: command((state) => ++state.count),
    order: command(NUMBER, (_state, job, context) => void context.emit('jobs', job)),
    print: command(() => console.log('.'.repeat(64 * 1024))),
    refuse: command((): void => {
      throw new Refusal('NO', { why: 1n });
    }),
  }),
  queries: (query) => ({ count: query((state) => state.count) }),
});
