/** `repair`: prints how to repair a stopped scribe's directory. Files change only with `--apply`. */
import { withCutMark } from '../../../storage/cut-mark.ts';
import {
  type Cut,
  type CutPlace,
  planRepair,
  type RepairPlan,
  repairAnyDirectory,
} from '../../../storage/journal-tools.ts';
import { DURABLE_LOG_OWNER } from '../../../storage/journal-types.ts';
import { defineCommand, EXIT } from '../../command.ts';
import { badOption, cutPlace, directoryPath, toggle } from '../../options/options.ts';
import { json } from '../../options/shared.ts';
import { formatTable, note, print, printJson } from '../../output.ts';
import { describeVerdict, tellFailure } from '../watch/inspect.ts';

const options = {
  dir: directoryPath({ description: "A scribe's directory that no process has open." }),
  apply: toggle({ description: 'Do what is listed; without it nothing is changed.' }),
  cut: cutPlace({
    description: 'End the log at this place, which must be the one listed; what it would lose is listed with it.',
  }),
  json,
};

const nameOf = ({ segment, offset }: CutPlace): string => `${segment}:${offset}`;

function toPlace(given: string): CutPlace {
  const split = given.lastIndexOf(':');
  return { segment: given.slice(0, split), offset: Number(given.slice(split + 1)) };
}

function describeLoss({ loses }: Cut): string {
  if (loses.segments.length === 0) return 'what is missing: no file here has any of it';
  const batches = loses.batches.map(({ sublog, from, to, inSnapshot }) =>
    inSnapshot ? `a snapshot of sublog ${sublog}` : `entries ${from} to ${to} of sublog ${sublog}`,
  );
  const found = [
    ...batches,
    ...loses.values.map((sublog) => `a value of sublog ${sublog}`),
    ...loses.cuts.map((sublog) => `a cut of the tail of sublog ${sublog}`),
    ...(loses.votes ? ['a term or vote'] : []),
  ];
  const read = found.length === 0 ? 'nothing of it can be read' : `of it can be read: ${found.join(', ')}`;
  return `${loses.bytes} bytes in ${loses.segments.join(', ')}; ${read}`;
}

function advise(plan: RepairPlan): string {
  const isOnlyCopy = plan.identity?.scribeId === DURABLE_LOG_OWNER;
  if (plan.verdict !== 'refused') {
    if (plan.damage.length > 0 && isOnlyCopy)
      return 'it opens, but cannot read what is damaged: drop that, or restore a backup';
    if (plan.damage.length > 0) return 'it opens; the damaged batches can only come from elsewhere, while it is open';
    return plan.headers.length > 0 ? 'it opens; a header can be restored' : 'nothing: it opens by itself';
  }
  if (isOnlyCopy)
    return `restore a backup${plan.cut === null ? '' : ', or cut: that undoes what may have been acknowledged'}`;
  if (plan.cut === null) return 'nothing here: use a new directory; a cluster of scribes has the entries elsewhere';
  return 'a scribe of a cluster is better replaced by a new one: after a cut, only `unsafe-recover` takes its directory';
}

function printPlan(plan: RepairPlan): void {
  const rows: [string, string][] = [
    ['verdict', describeVerdict(plan)],
    ['to do', advise(plan)],
  ];
  for (const segment of plan.headers) rows.push(['restore', `a header of ${segment}`]);
  if (plan.cut !== null) {
    rows.push(['cut', `only on demand: --cut ${nameOf(plan.cut)} --apply`]);
    rows.push(['loses', describeLoss(plan.cut)]);
    for (const { sublog, tail } of plan.cut.keeps) rows.push(['keeps', `sublog ${sublog} through entry ${tail.index}`]);
  }
  print(formatTable(rows));
}

const opens = (plan: RepairPlan): boolean =>
  plan.verdict !== 'refused' && plan.damage.length === 0 && plan.headers.length === 0;

const told = ({ failure, blocks, ...plan }: RepairPlan): object => ({ ...plan, failure: tellFailure(failure) });

export const repair = defineCommand({
  name: 'repair',
  examples: ['--dir data/a', '--dir data/a --apply'],
  options,
  async run({ dir, apply, cut, json: asJson }) {
    if (dir === undefined) throw badOption('--dir is needed');
    const plan = await planRepair(dir);
    const place = cut === undefined ? null : toPlace(cut);
    if (place !== null && (plan.cut === null || nameOf(plan.cut) !== nameOf(place)))
      throw badOption(`--cut: ${cut} is not a place where this log can be cut`);
    if (!apply) {
      if (asJson) printJson(told(plan));
      else printPlan(plan);
      return opens(plan) ? EXIT.done : EXIT.foundWrong;
    }
    const carryOut = () => repairAnyDirectory(dir, place);
    const cutsScribe = place !== null && plan.identity?.scribeId !== DURABLE_LOG_OWNER;
    const repaired = await (cutsScribe ? withCutMark(dir, carryOut) : carryOut());
    if (cutsScribe) note('no scribe starts on this directory any more; `unsafe-recover` makes a new cluster from it');
    const after = await planRepair(dir);
    if (asJson) printJson({ ...told(after), repaired });
    else {
      for (const segment of repaired.headers) print(`restored a header of ${segment}`);
      for (const name of repaired.setAside) print(`set aside what was cut off in ${name}`);
      printPlan(after);
    }
    return opens(after) ? EXIT.done : EXIT.foundWrong;
  },
});
