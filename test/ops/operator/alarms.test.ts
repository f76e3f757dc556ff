/** Causes faults in real servers, and tests that alarms report them and end when the faults are fixed. */
import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { Dice } from '../../../examples/dice-engine.ts';
import { formatTokenFile } from '../../../src/apps/streams/http/token-file.ts';
import { TYPED_COMMAND } from '../../../src/apps/typed/format/calls.ts';
import { silentLogger } from '../../../src/base/log.ts';
import { serveAdmin, serveStreams } from '../../../src/index.ts';
import { NamedLogs } from '../../../src/logs.ts';
import { machineClient } from '../../../src/machine.ts';
import { openSecurity } from '../../../src/net/security.ts';
import { upgradeMachine } from '../../../src/ops/operator/control/upgrade-code.ts';
import { checkHealth } from '../../../src/ops/operator/health/checker.ts';
import { type ClusterContacts, ClusterWatch } from '../../../src/ops/operator/monitor/cluster-status.ts';
import type { AlarmKind, EngineContext, EngineServer, ServiceFactory } from '../../../src/service.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { bytesOf } from '../../apps/typed/runtime/running.ts';
import { createRig, startRig } from '../../harness/cluster.ts';
import { writeTree } from '../../harness/temporary.ts';
import { certified, newAuthority } from '../../net/tls/certified.ts';
import { LONG, release } from '../../node/worker/releases.ts';

const LOCAL = { host: '127.0.0.1', port: 0 };

const finds = (contacts: ClusterContacts, wanted: string) =>
  until(wanted, async () =>
    checkHealth({ cluster: await new ClusterWatch().poll(contacts) }).find(({ code }) => code === wanted),
  );

const BILLS = {
  'bills.mjs': `import { defineMachine } from 'scriptorium/machine';
    export default defineMachine({
      name: 'bills', version: 1, state: () => ({}),
      timers: (command) => ({ bill: command(() => { throw new Error('a bad row'); }) }),
      commands: (command) => ({ begin: command((state, _, { after }) => after(0, 'bill')) }),
    });`,
  'plain.mjs': `export default () => ({ name: 'bills', apply() {}, read: (query) => query, snapshot: () => [], restore([...all]) {} });`,
  'tokens.json': formatTokenFile([]),
};

test("the bounds of a service and of a state machine show in the worker's status and in `check`", async (context) => {
  const rig = await startRig(context);
  const bound = { counts: 'mails', limit: 10, whenFull: 'mail waits', remedy: 'send it' };
  const home = writeTree({
    'inbox.mjs': `let used = 0;
      export default () => ({
        apply([count]) { used = count; }, read: (query) => query,
        measureBounds: () => [{ ...${JSON.stringify(bound)}, name: 'inbox', used: used === 99 ? 'many' : used }],
      });`,
  });
  const outbox: ServiceFactory = () => ({ measureBounds: () => [{ ...bound, name: 'outbox', used: 7 }] });
  const machine = { module: pathToFileURL(join(home, 'inbox.mjs')) };
  const worker = await rig.startWorker('w', { machine, services: { outbox } });
  await worker.propose(Uint8Array.of(10), LONG);
  const contacts = { ...rig.contacts, workers: [worker.address] };
  assert.equal((await finds(contacts, 'filling-bound')).message, 'outbox: 7 of 10 mails are used (70 %)');
  const { subject, costs } = await finds(contacts, 'full-bound');
  assert.deepEqual([subject, costs], ['the cluster', 'mail waits']);
  assert.equal(worker.status().bounds?.find(({ name }) => name === 'inbox')?.used, 10);

  await worker.propose(Uint8Array.of(99), LONG);
  assert.match(`${(await finds(contacts, 'failing-job')).detail}`, /measureBounds.*used/);
});

test('alarms for a failed timer, a stopped group and a lost token file last until they are fixed', async (context) => {
  const rig = await startRig(context);
  const home = writeTree(BILLS);
  const machine = { module: pathToFileURL(join(home, 'bills.mjs')) };
  const first = await rig.startWorker('w', { machine });
  await first.propose(bytesOf(TYPED_COMMAND.calls, 'begin'), LONG);
  const contacts = { ...rig.contacts, workers: [first.address] };
  assert.match(`${(await finds(contacts, 'failed-timers')).detail}`, /a bad row/);
  await first.takeSnapshot();

  const worker = await rig.startWorker('w', { machine });
  const tokens = join(home, 'tokens.json');
  const http = await serveStreams(worker, { ...LOCAL, tokens });
  const admin = await serveAdmin(worker, LOCAL);
  context.after(() => Promise.all([http.close(), admin.close()]));
  renameSync(tokens, `${tokens}.away`);
  const logs = new NamedLogs(worker, LONG);
  const group = logs.log('orders').group('mail');
  await logs.log('orders').appendBatch([Buffer.from('1'), Buffer.from('2')]);
  await group.receive({ max: 1 });
  await logs.log('orders').truncatePrefix(2, { dropUnread: true });
  const codes = ['failed-timers', 'stopped-group', 'unusable-file'];
  for (const code of codes) await finds(contacts, code);
  await until('the metrics to have them', async () => {
    const metrics = await (await fetch(`http://${admin.address}/metrics`)).text();
    return codes.every((code) => metrics.includes(`{code="${code}",severity="warning"} 1\n`)) || undefined;
  });

  renameSync(`${tokens}.away`, tokens);
  await group.skipTrimmed();
  await machineClient(worker).failedTimers.drop([0], LONG);
  await until('all to end', () => worker.status().alarms?.length === 0 || undefined);

  await context.test('a code upgrade to a machine without named logs is then refused', async () => {
    const refusal = { code: 'CHANGE_REFUSED', message: /does not require the service logs/ };
    await assert.rejects(upgradeMachine(contacts, join(home, 'plain.mjs')), refusal);
  });
});

test("a service's alarm is logged when it begins and ends, even without status requests", async (context) => {
  const kind: AlarmKind = { code: 'late-mail', severity: 'warning', costs: 'users wait', remedy: 'start the relay' };
  let isLate = true;
  const mail: ServiceFactory = ({ alarms }) => ({
    checkAlarms: () => alarms.update(kind, isLate ? 'mail is late' : null),
  });
  const logged: string[] = [];
  const note = (fields: object, message: string): void => {
    if ('alarm' in fields && fields.alarm === kind.code) logged.push(message);
  };
  const logger = { ...silentLogger, warn: note, info: note };
  const rig = await startRig(context);
  await rig.startWorker('w', { machine: { module: release(1) }, services: { mail }, logger });
  await until('the alarm', () => logged[0]);
  isLate = false;
  await until('its end', () => logged[1]);
  assert.deepEqual(logged, ['mail is late', 'an alarm has ended']);
});

test('a worker whose engine dies at every start reports a crash loop until the engine is fixed', async (context) => {
  let isBroken = true;
  class Dying extends Dice {
    override start(worker: EngineContext): Promise<EngineServer> {
      if (isBroken) worker.died(new Error('no table'));
      return super.start(worker);
    }
  }
  const rig = await startRig(context);
  const worker = await rig.startWorker('w', { machine: new Dying() });
  await until('a pause with an open port', () => {
    const { links, notReady } = worker.status();
    return (links?.peers.length === 1 && notReady?.includes('being rebuilt')) || undefined;
  });
  isBroken = false;
  assert.equal((await finds({ ...rig.contacts, workers: [] }, 'crash-loop')).detail, 'no table');
  await until('it to serve', () => worker.whyNotReady() === null || undefined);
});

test('problems with certificates are reported', async (context) => {
  const rig = await createRig(context, { scribes: 1 });
  const authority = await newAuthority();
  const { clusterId, scribes } = rig.file;
  const ofScribe = await certified(authority, { clusterId, role: 'scribe', id: scribes[0]!.scribeId });
  const ofWorker = await certified(authority, { clusterId, role: 'worker', id: 'w' });
  const ofOperator = await certified(authority, { clusterId, role: 'admin', id: 'operator' });
  const withdraw = (holder: string, at: string): void =>
    writeFileSync(join(at, 'revoked'), new X509Certificate(readFileSync(join(holder, 'tls.crt'))).serialNumber);
  withdraw(ofWorker, ofScribe);
  withdraw(ofScribe, ofOperator);
  await rig.format();
  const scribe = await rig.startScribe(0, { tls: ofScribe });
  const worker = await rig.startWorker('w', { tls: ofWorker, machine: { module: release(1) } });
  await context.test('a worker gives its revoked certificate as the reason why it is not ready', async () => {
    await until(
      'the reason',
      () => worker.whyNotReady()?.match(/^BAD_CERTIFICATE: .*worker w was withdrawn/) ?? undefined,
    );
  });
  await context.test('the health checker names the revoked certificate of a scribe', async () => {
    const opened = await openSecurity(ofOperator);
    context.after(opened.release);
    const contacts = { access: { clusterId, security: opened.security }, scribes: [scribe.address], workers: [] };
    assert.match((await finds(contacts, 'refused-certificate')).message, /of scribe .* was withdrawn/);
  });
  await context.test('a scribe raises an alarm when its key file becomes unusable', async () => {
    writeFileSync(join(ofScribe, 'tls.key'), 'half a key');
    await until('the file to show', () => scribe.status().alarms?.find(({ code }) => code === 'unusable-file'));
  });
});
