/** All `scriptorium` commands, in the order of the `--help` output. */
import type { Command } from '../command.ts';
import { bench } from './bench.ts';
import { benchCompare } from './bench-compare.ts';
import { benchHistory } from './bench-history.ts';
import { CERTIFICATE_COMMANDS } from './certificate.ts';
import { check } from './check.ts';
import { demo } from './demo.ts';
import { dev } from './dev.ts';
import { init } from './init.ts';
import { inspect } from './inspect.ts';
import { addMember, listMembers, moveMembers, removeMember, replaceMember, setQuorums } from './members.ts';
import { probeDiskCommand } from './probe-disk.ts';
import { repair } from './repair.ts';
import { replay } from './replay.ts';
import { scribe } from './scribe.ts';
import { skip } from './skip.ts';
import { exportSnapshotCommand, listSnapshots, takeSnapshotCommand } from './snapshot.ts';
import { status } from './status.ts';
import { stress } from './stress.ts';
import { swap } from './swap.ts';
import { top } from './top.ts';
import { tune } from './tune.ts';
import { unsafeRecover } from './unsafe-recover.ts';
import { verify } from './verify.ts';
import { worker } from './worker.ts';

export const COMMANDS: readonly Command[] = [
  init,
  scribe,
  worker,
  dev,
  status,
  check,
  top,
  listMembers,
  addMember,
  removeMember,
  replaceMember,
  moveMembers,
  setQuorums,
  takeSnapshotCommand,
  listSnapshots,
  exportSnapshotCommand,
  ...CERTIFICATE_COMMANDS,
  bench,
  benchCompare,
  benchHistory,
  tune,
  stress,
  inspect,
  verify,
  repair,
  replay,
  swap,
  skip,
  unsafeRecover,
  probeDiskCommand,
  demo,
];
