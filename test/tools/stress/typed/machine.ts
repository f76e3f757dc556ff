/**
 * The typed state machine that a stress run tests. Its commands set and cancel timers. It numbers every command and
 * every fired timer, and writes each to a named log. It deliberately does not guard against duplicates, so that the
 * checker (checker.ts) can see whether anything ran twice or never.
 */
import type * as Library from '../../../../src/machine.ts';
import { EVENTS, type Happening, type LoggedEvent } from './events.ts';

interface State {
  /**
   * The number of events, under a key that names the version: `{ v3: 17 }`. Each migration renames the key, so the
   * count is lost if a migration is skipped or repeated.
   */
  readonly counts: Record<string, number>;
}

/** Returns a Standard Schema that accepts any input. That is enough, because the workload is the only client. */
const trusted = <Input>() => ({
  '~standard': {
    version: 1 as const,
    vendor: 'stress',
    validate: (value: unknown) => ({ value: value as Input }),
    types: undefined as { input: Input; output: Input } | undefined,
  },
});

const events = { [EVENTS]: trusted<LoggedEvent>() };
const nameIn = (version: number): string => `v${version}`;

/**
 * Defines the given version of the state machine. The first argument is the module `scriptorium/machine`. Like a user's
 * machine, this one should import that module by name, but a file inside the package cannot. So ../releases.ts
 * generates a wrapper, which imports the module and passes it to this function.
 */
export function stressMachine({ defineMachine, Refusal }: typeof Library, version: number) {
  const count = ({ counts }: State): number => counts[nameIn(version)] ?? Number.NaN;
  const record = (
    state: State,
    context: Pick<Library.CommandContext<Library.Handlers, typeof events>, 'now' | 'emit'>,
    what: Happening,
  ): number => {
    const sequence = count(state) + 1;
    state.counts[nameIn(version)] = sequence;
    context.emit(EVENTS, { ...what, sequence, version, atMillis: context.now });
    return sequence;
  };
  const migrationTo = (to: number) => [to, (old: State) => ({ counts: { [nameIn(to)]: old.counts[nameIn(to - 1)] } })];
  return defineMachine({
    name: 'stress',
    version,
    state: (): State => ({ counts: { [nameIn(version)]: 0 } }),
    migrations: Object.fromEntries(Array.from({ length: version - 1 }, (_, before) => migrationTo(before + 2))),
    events,
    timers: (command) => ({
      ring: command(trusted<string>(), (state, timer, context) => record(state, context, { kind: 'fired', timer })),
    }),
    commands: (command) => ({
      set: command(
        trusted<{ call: string; timer: string; millis: number; refuses: boolean }>(),
        (state, input, context) => {
          const { call, timer, millis, refuses } = input;
          context.after(millis, 'ring', timer, { id: timer });
          const sequence = record(state, context, { kind: 'set', call, timer, millis });
          if (refuses) throw new Refusal('AS_ASKED');
          return sequence;
        },
      ),
      cancel: command(trusted<{ call: string; timer: string }>(), (state, input, context) =>
        record(state, context, { kind: 'cancel', ...input, wasPending: context.cancel(input.timer) }),
      ),
    }),
    queries: (query) => ({ count: query((state) => count(state)) }),
  });
}
