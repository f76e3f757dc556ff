/**
 * Points the advice in a message at a shard. Most messages come from code that knows only one log, so they quote commands
 * without `--shard`. Typed as quoted, `scriptorium timers drop` would drop the timers of shard 0.
 */
import type { Alarm } from './alarms.ts';

/** Matches the beginning of a command that acts on one shard. Everyday words count only after `scriptorium`. */
const ON_ONE_SHARD =
  /^(scriptorium )?((deliveries|rollback|skip|snapshot|timers) |release|upgrade-code)|^scriptorium (call|log|replay|state)\b/;

/** Gives `--shard label` to each command in backticks that acts on one shard. An undefined `label` means shard 0. */
export function aimedAt(label: string | undefined, text: string): string {
  if (label === undefined) return text;
  return text.replace(/`([^`]+)`/g, (quoted, command: string) =>
    ON_ONE_SHARD.test(command) && !command.includes(' --shard ')
      ? `\`${command.replace(/ --shard$/, '')} --shard ${label}\``
      : quoted,
  );
}

/** Applies `aimedAt` to the message of an error with this code. The text that a state machine has thrown stays as it is. */
export const errorAimedAt = (label: string | undefined, code: unknown, message: string): string =>
  code === 'COMMAND_FAILED' ? message : aimedAt(label, message);

/** Applies `aimedAt` to all texts of an alarm. */
export const alarmAimedAt = (label: string | undefined, alarm: Alarm): Alarm => ({
  ...alarm,
  message: aimedAt(label, alarm.message),
  remedy: aimedAt(label, alarm.remedy),
  ...(alarm.detail !== undefined && { detail: aimedAt(label, alarm.detail) }),
});
