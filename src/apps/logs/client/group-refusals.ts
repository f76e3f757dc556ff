/** The errors for what the state machine refuses to a consumer group. */
import { ScriptoriumError } from '../../../service.ts';
import { GROUP_STATUS } from '../format/groups.ts';
import type { Answer } from '../format/operations.ts';

export const groupGone = (log: string): ScriptoriumError =>
  new ScriptoriumError('GROUP_GONE', `the log ${log} or this group of it was deleted`);

export function groupRefusal(log: string, { status, value }: Answer): ScriptoriumError {
  if (status === GROUP_STATUS.gone) return groupGone(log);
  const message =
    status === GROUP_STATUS.tooManyInLog
      ? `${log} has ${value} groups, which is the most that is allowed; delete one`
      : `maxPending of all groups together may be ${value}; delete a group, or give a lower maxPending`;
  return new ScriptoriumError('FULL', message);
}
