/** File systems mounted for one test, which is skipped where mounting is not allowed. */
import { execFileSync } from 'node:child_process';
import type { TestContext } from 'node:test';

const undoing = new WeakMap<TestContext, (() => void)[]>();

/** Runs `undo` after the test. The steps run in reverse order, because a later mount may depend on an earlier one. */
export function undoAfter(context: TestContext, undo: () => void): void {
  const known = undoing.get(context);
  if (known !== undefined) {
    known.push(undo);
    return;
  }
  const steps = [undo];
  undoing.set(context, steps);
  context.after(() => {
    for (const step of steps.reverse()) step();
  });
}

/** Mounts on `directory`, and unmounts after the test. If mounting fails, skips the test and returns false. */
export function mount(context: TestContext, directory: string, ...args: string[]): boolean {
  try {
    execFileSync('mount', [...args, directory], { stdio: 'pipe' });
  } catch {
    context.skip('mounting is not allowed here');
    return false;
  }
  undoAfter(context, () => execFileSync('umount', ['--lazy', directory]));
  return true;
}

/** Mounts a tmpfs of `bytes` bytes on `directory`, in the same way as `mount`. */
export const mountMemory = (context: TestContext, directory: string, bytes: number): boolean =>
  mount(context, directory, '-t', 'tmpfs', '-o', `size=${bytes}`, 'tmpfs');
