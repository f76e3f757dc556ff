/** Forces hosts to reboot without writing back their caches, and waits until they are there again. */
import { setTimeout as pause } from 'node:timers/promises';
import { allEnded } from '../../../base/all-ended.ts';
import type { Host } from '../../fleet/host.ts';
import { quote } from '../../fleet/shell.ts';
import { runOn, WITH_SYSTEM_TOOLS } from './arming.ts';
import type { Survey } from './survey.ts';

/** A host that goes down does not close its connections, so a question may never be answered. */
const ANSWER_MILLIS = 10_000;
const BETWEEN_MILLIS = 500;
const BOOT_MINUTES = 10;

/** Differs after each boot. A container keeps the boot id of its kernel, but its first process has another start time. */
const BOOT = "cat /proc/sys/kernel/random/boot_id; sed 's/.*) //' /proc/1/stat 2>/dev/null | cut -d' ' -f20";

export const bootOf = (host: Host): Promise<string> => runOn(host, 'read the boot id', BOOT);

/** Resolves to nothing if the host does not answer. */
const ask = async (host: Host, script: string): Promise<string> =>
  (await host.run(script, { timeoutMillis: ANSWER_MILLIS })).stdout;

/** Not /proc/sysrq-trigger: in a container, that would reboot the machine around it. */
async function force({ host, sudo }: Survey): Promise<void> {
  const script = `said=$(${sudo}reboot -n -f 2>&1) || [ $? -gt 128 ] || echo "refused: $said"`;
  const said = await ask(host, `${WITH_SYSTEM_TOOLS}\n${script}`);
  if (said.startsWith('refused')) throw new Error(`${host.name}: the reboot was ${said.trim()}`);
}

async function awaitBoot(host: Host, before: string): Promise<void> {
  const end = performance.now() + BOOT_MINUTES * 60_000;
  let hasBooted = false;
  while (performance.now() < end) {
    const said = await ask(
      host,
      `boot=$(${BOOT}); [ -d ${quote(host.root)} ] && echo "$boot
mounted" || echo "$boot"`,
    );
    hasBooted = said !== '' && !said.startsWith(before);
    if (hasBooted && said.endsWith('mounted\n')) return;
    await pause(BETWEEN_MILLIS);
  }
  const what = hasBooted
    ? `has no ${host.root} after its reboot: mount its disk`
    : 'is not back from its reboot: start it';
  throw new Error(`${host.name} ${what}, and run \`scriptorium fleet up\` again (waited ${BOOT_MINUTES} minutes)`);
}

/** `boots` has what `bootOf` has said of each host. */
export async function reboot(surveys: readonly Survey[], boots: readonly string[]): Promise<void> {
  await allEnded(surveys.map((one, position) => force(one).then(() => awaitBoot(one.host, boots[position]!))));
}
