/**
 * The typed state machine that a stress run tests. Its commands set and cancel timers. It numbers every command and
 * every fired timer, and writes each to a named log. It deliberately does not guard against duplicates, so that the
 * checker (checker.ts) can see whether anything ran twice or never.
 */
import type * as Library from '../../../machine.ts';
import { EVENTS, type Happening, type LoggedEvent } from './events.ts';

interface State {
  /** The count of events. Each version keeps it under another key, so a skipped or repeated migration loses it. */
  readonly counts: Record<string, number>;
}

/** Returns a Standard Schema that accepts any input. No validation is needed, because only the workload calls. */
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
 * Defines the given version of the state machine. The generated module (../releases.ts) imports `scriptorium/machine`
 * as a user's module would, and passes it in, because this file inside the package cannot import it by that name.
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
