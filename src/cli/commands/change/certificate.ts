/**
 * `certificate`: creates, lists, renews and revokes the TLS certificates of a cluster, and replaces their authority.
 *
 * The certificate authority is a directory, by default `ca` in `--dir`. Each server and client has a `tls`
 * directory with its key and certificate. While a running cluster migrates to TLS, these directories also hold a marker
 * file named `optional`, which allows connections without TLS. `certificate require` ends the migration.
 *
 * The commands change only local files, which the operator copies to other hosts.
 */

import type { X509Certificate } from 'node:crypto';
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { ScriptoriumError } from '../../../base/errors.ts';
import { type CertifiedRole, hostsIn, isRealm, newRealm, uriOf } from '../../../net/tls/certified-name.ts';
import { type ClusterFile, readClusterFile, writeClusterFile } from '../../../ops/operator/files/cluster-file.ts';
import { makeDirectory } from '../../../ops/operator/files/directories.ts';
import { answered, ClusterWatch } from '../../../ops/operator/monitor/cluster-status.ts';
import { Authority, hasAuthority, holderOf, type IssuedCertificate } from '../../../ops/operator/pki/authority.ts';
import {
  certificateAt,
  certificatesBelow,
  certify,
  certifyCluster,
  DEFAULT_DAYS,
  distribute,
  endsSoon,
  endsWithin,
  hostOf,
  isDue,
  renew,
  writeCertificate,
} from '../../../ops/operator/pki/certificates.ts';
import { type Command, defineCommand, EXIT } from '../../command.ts';
import {
  badOption,
  certificateHolder,
  choice,
  directoryPath,
  filePath,
  hosts,
  identifier,
  integer,
  toggle,
} from '../../options/options.ts';
import {
  type ClusterAccess,
  clusterOptions,
  DEFAULT_CLUSTER_FILE,
  findCertificates,
  isClusterGiven,
  json,
  readCluster,
  readContacts,
} from '../../options/shared.ts';
import { formatTable, note, print, printJson } from '../../output.ts';

/** `--days`, for the commands that make a certificate. */
const certificateDays = integer({
  description: 'How long the certificate is valid.',
  defaultValue: DEFAULT_DAYS,
  minimum: 1,
  maximum: 3650,
  unit: 'days',
});

const parent = 'certificate';

/** `certificate renew` advises replacing the authority when the authority's certificate expires within this time. */
const YEAR_MILLIS = 365 * 24 * 3600 * 1000;

const common = {
  dir: directoryPath({
    description: 'Directory that holds the authority and the certificates; by default that of the cluster file.',
  }),
  cluster: filePath({ description: `Cluster file, in place of --dir; by default ${DEFAULT_CLUSTER_FILE}.` }),
  ca: directoryPath({ description: 'Directory of the certificate authority; by default `ca` in --dir.' }),
  json,
};

/** The options that say where the authority and the certificates are. */
type Place = Readonly<Record<'dir' | 'cluster' | 'ca', string | undefined>>;

const rootOf = ({ dir, cluster = DEFAULT_CLUSTER_FILE }: Place): string => dir ?? dirname(cluster);
const clusterFileOf = (place: Place): string => place.cluster ?? join(rootOf(place), 'cluster.json');
const authorityDirectory = (place: Place): string => place.ca ?? join(rootOf(place), 'ca');
const openAuthority = (place: Place): Promise<Authority> => Authority.open(authorityDirectory(place));

/** Returns the cluster id or the realm in the certificate that the authority has issued last, if there is any. */
async function lastIdOf(place: Place): Promise<string | undefined> {
  if (!hasAuthority(authorityDirectory(place))) return undefined;
  return (await (await openAuthority(place)).issued()).at(-1)?.name.clusterId;
}

/**
 * Returns the id that new certificates must name, and the scribes of the cluster file, if there is such a file. The id
 * is the authority's realm if it has one, and otherwise the id of the cluster.
 */
async function holdersOf(place: Place): Promise<Pick<ClusterFile, 'clusterId' | 'scribes'>> {
  const last = await lastIdOf(place);
  if (last !== undefined && !existsSync(clusterFileOf(place))) return { clusterId: last, scribes: [] };
  const { clusterId, scribes } = await readClusterFile(clusterFileOf(place));
  return { clusterId: last !== undefined && isRealm(last) ? last : clusterId, scribes };
}

/** Returns the day on which a certificate expires, as YYYY-MM-DD. */
const dayOf = (certificate: X509Certificate): string =>
  new Date(Date.parse(certificate.validTo)).toISOString().slice(0, 10);

const COPY = 'copy the changed files to the hosts that use them; servers and clients reload them without a restart';

/** Prints the directories of new certificates, and warns against copying the key of the authority. */
export function describeCertified(made: readonly string[], authority: string): void {
  for (const directory of made) print(`made a certificate in ${directory}`);
  print(`${join(authority, 'ca.key')} can sign certificates for anyone; do not copy it, because no server needs it`);
}

const initCertificates = defineCommand({
  parent,
  name: 'init',
  summary: "create an authority and the operator's certificate, for a new cluster or to add TLS to a running one",
  examples: ['--dir cluster', '--dir cluster --peers a:7101', '--cluster data/cluster.json'],
  options: { ...common, ...clusterOptions },
  async run(settings) {
    const authority = authorityDirectory(settings);
    const root = rootOf(settings);
    const isNew = !isClusterGiven(settings) && !existsSync(clusterFileOf(settings));
    const holders = isNew
      ? { clusterId: (await lastIdOf(settings)) ?? newRealm(), scribes: [] }
      : settings.peers.length > 0
        ? (await readCluster(settings)).file
        : await holdersOf(settings);
    // A cluster with a secret has TLS already, so it has no callers without certificates that must stay admitted.
    const isOptional = !isNew && settings.secretFile === undefined;
    makeDirectory(root);
    const made = await certifyCluster(holders, root, authority, isOptional);
    if (settings.json) printJson({ made });
    else {
      describeCertified(made, authority);
      if (!isOptional) {
        print(`next, run \`scriptorium certificate node NAME --dir ${root}\` for each node, and start it with --tls`);
        return EXIT.done;
      }
      print('Connections without certificates are still accepted until you complete these steps:');
      print('1. make certificates for the workers and clients, and copy the tls directories to their hosts');
      print('2. restart the scribes one at a time, then the workers, then the clients');
      print('3. run `scriptorium certificate require`, and remove the file `optional` on the other hosts');
    }
    return EXIT.done;
  },
});

/**
 * Rejects with CHANGE_REFUSED unless every known server answers and uses TLS. Requiring certificates would cut off a
 * server that has none.
 */
async function assertAllHaveTls(settings: Place & ClusterAccess, { directory }: Authority): Promise<void> {
  const tls = findCertificates(settings.tls, rootOf(settings)) ?? undefined;
  const cluster = isClusterGiven(settings) ? settings.cluster : clusterFileOf(settings);
  const { scribes, workers, unreachableWorkers } = await new ClusterWatch().poll(
    await readContacts({ ...settings, cluster, tls }),
  );
  const plain = [
    ...scribes.flatMap((scribe) =>
      answered(scribe) && scribe.links.transport === 'tls' ? [] : `scribe ${scribe.scribeId ?? scribe.address}`,
    ),
    ...workers.flatMap(({ workerId, links }) => (links?.transport === 'tls' ? [] : `worker ${workerId}`)),
    ...unreachableWorkers.map((address) => `worker ${address}`),
  ];
  if (plain.length === 0) return;
  throw new ScriptoriumError(
    'CHANGE_REFUSED',
    `these servers do not run with certificates yet: ${plain.join(', ')}; ` +
      'restart them first, or cut them off by removing ' +
      join(directory, 'optional'),
  );
}

const requireCertificates = defineCommand({
  parent,
  name: 'require',
  summary: 'refuse connections without certificates, once all servers and clients have certificates',
  examples: ['--dir cluster --peers a:7101', '--cluster data/cluster.json'],
  options: { ...common, ...clusterOptions },
  async run(settings) {
    const authority = await openAuthority(settings);
    await assertAllHaveTls(settings, authority);
    await authority.require();
    await distribute(authority, rootOf(settings));
    if (settings.json) printJson({ required: true });
    else print('certificates are now required; on the other hosts, remove the file `optional` from each tls directory');
    return EXIT.done;
  },
});

/** A holder of certificates. A node holds two: one for its scribe, and one for its worker. */
type Holder = CertifiedRole | 'node';

const SUMMARIES: Readonly<Record<Holder, string>> = {
  node: 'make the certificates for the scribe and the worker of a node',
  scribe: 'make a certificate for a scribe, or replace its certificate and key',
  worker: 'make a certificate for a worker',
  client: 'make a certificate for a program that reads and writes',
  admin: 'make a certificate for an operator, who may also change the cluster',
};

const EXAMPLE_NAMES = { node: 'a', scribe: 'd', worker: 'w1', client: 'app', admin: 'alice' } as const;

/** Defines the command that issues the certificates of a `holder`, such as `certificate worker`. */
const makeCertificate = (holder: Holder): Command =>
  defineCommand({
    parent,
    name: holder,
    summary: SUMMARIES[holder],
    examples: [`${EXAMPLE_NAMES[holder]} --dir cluster`],
    operands: ['name'],
    options: {
      name: identifier({ description: `Name of the ${holder}.` }),
      ...common,
      outDir: directoryPath({
        description: 'Directory to write the certificate to; by default NAME/tls in --dir.',
      }),
      host: hosts({
        description: 'Host name or IP address at which Redis and HTTP clients reach the server; repeat for each.',
      }),
      days: certificateDays,
    },
    async run(settings) {
      const { name: id, days, host } = settings;
      if (id === undefined) throw badOption('a name must be given');
      const authority = await openAuthority(settings);
      const { clusterId, scribes } = await holdersOf(settings);
      const home = settings.outDir ?? join(rootOf(settings), id, 'tls');
      const issue = async (role: CertifiedRole, directory: string) => {
        const before = await certificateAt(directory);
        const member = role === 'scribe' ? scribes.find(({ scribeId }) => scribeId === id) : undefined;
        const own = member === undefined ? [] : [hostOf(member.address)];
        // Without --host, a replacement certificate keeps the host names of the previous certificate.
        const known = host.length > 0 || before === null ? [...own, ...host] : hostsIn(before.certificate);
        const request = { name: { clusterId, role, id }, hosts: [...new Set(known)], days };
        const { certificate } = await certify(authority, directory, request);
        const ends = dayOf(certificate);
        if (!settings.json) print(`made a certificate for ${role}/${id} in ${directory}, valid until ${ends}`);
        return { directory, serial: certificate.serialNumber, ends };
      };
      makeDirectory(dirname(home));
      const made =
        holder === 'node'
          ? { scribe: await issue('scribe', join(home, 'scribe')), worker: await issue('worker', join(home, 'worker')) }
          : await issue(holder, home);
      if (settings.json) printJson(made);
      return EXIT.done;
    },
  });

const stateOf = ({ isRevoked, hasEnded, isCurrent, certificate }: IssuedCertificate): string => {
  if (isRevoked) return 'withdrawn';
  if (hasEnded) return 'ended';
  if (endsSoon(certificate)) return 'ends soon';
  return isCurrent ? 'valid' : 'former authority';
};

const listCertificates = defineCommand({
  parent,
  name: 'list',
  summary: 'show the newest certificate of each holder, and when it expires',
  examples: ['--dir cluster'],
  options: common,
  async run(settings) {
    const authority = await openAuthority(settings);
    const rows = (await authority.newest()).map((issued) => {
      const { certificate, name } = issued;
      const ends = dayOf(certificate);
      return { holder: holderOf(name), ends, state: stateOf(issued), hosts: hostsIn(certificate) };
    });
    if (settings.json) printJson({ authorityEnds: dayOf(authority.certificate), certificates: rows });
    else {
      const cells = rows.map(({ holder, ends, state, hosts: names }) => [holder, ends, state, names.join(' ')]);
      print(formatTable([['holder', 'ends', 'state', 'hosts'], ...cells]));
      print(`the authority itself expires on ${dayOf(authority.certificate)}`);
    }
    return EXIT.done;
  },
});

const renewCertificates = defineCommand({
  parent,
  name: 'renew',
  summary: 'renew the local certificates that have less than a third of their lifetime left; can be run from cron',
  examples: ['--dir cluster'],
  options: { ...common, all: toggle({ description: 'Renew all certificates, including those that are not due yet.' }) },
  async run(settings) {
    const root = rootOf(settings);
    const authority = await openAuthority(settings);
    const renewed = [];
    await distribute(authority, root);
    for (const known of await certificatesBelow(root, authority)) {
      const made = settings.all || (await isDue(known)) ? await renew(authority, known) : null;
      if (made === null) continue;
      const row = { holder: holderOf(made.name), directory: made.directory, ends: dayOf(made.certificate) };
      renewed.push(row);
      if (!settings.json) print(`renewed ${row.holder} in ${row.directory}, valid until ${row.ends}`);
    }
    if (settings.json) printJson({ renewed });
    else print(renewed.length === 0 ? 'no certificate had to be renewed' : COPY);
    for (const issued of await authority.newest())
      if (['ends soon', 'former authority'].includes(stateOf(issued)))
        note(
          `the certificate of ${holderOf(issued.name)} expires on ${dayOf(issued.certificate)}, ` +
            `but is not under ${root}; make a new certificate in the place where it is kept`,
        );
    if (endsWithin(authority.certificate, YEAR_MILLIS))
      note(`the authority expires on ${dayOf(authority.certificate)}; replace it with \`certificate replace-ca\``);
    return EXIT.done;
  },
});

const revokeCertificates = defineCommand({
  parent,
  name: 'revoke',
  summary: 'revoke all certificates of one holder',
  examples: ['client/app --dir cluster'],
  operands: ['holder'],
  options: {
    holder: certificateHolder({ description: 'Whose certificates to revoke, such as client/app.' }),
    ...common,
  },
  async run(settings) {
    const { holder } = settings;
    if (holder === undefined) throw badOption('a holder must be given, such as client/app');
    const authority = await openAuthority(settings);
    const revoked = await authority.revoke(holder);
    await distribute(authority, rootOf(settings));
    if (settings.json) printJson({ holder, revoked });
    else {
      const count = `${revoked} certificate${revoked === 1 ? '' : 's'}`;
      print(`revoked ${count} of ${holder}. A server refuses them only once it has the new revocation list:`);
      print(
        `copy ${join(authority.directory, 'revoked')} to the tls directory of each scribe and worker on other hosts`,
      );
      print('a node has two such directories: tls/scribe and tls/worker');
    }
    return EXIT.done;
  },
});

const replaceAuthority = defineCommand({
  parent,
  name: 'replace-ca',
  summary: 'make a new authority that is trusted in addition to the old one; --finish removes the old authority',
  examples: ['--dir cluster'],
  options: {
    ...common,
    finish: toggle({ description: 'Stop trusting the old authority; use this once all certificates are renewed.' }),
  },
  async run(settings) {
    const { clusterId } = await holdersOf(settings);
    const root = rootOf(settings);
    const present = await openAuthority(settings);
    const certificates = await certificatesBelow(root, present);
    const authority = settings.finish ? await present.dropFormer() : await present.replace(clusterId);
    for (const { directory } of certificates) await distribute(authority, directory);
    if (settings.json) printJson({ ends: dayOf(authority.certificate) });
    else if (settings.finish) print(`the former authority is no longer trusted; ${COPY}`);
    else {
      print('made a new authority. The former authority is also trusted until you complete these steps:');
      print('1. copy the tls directories to the hosts that use them, since every server must know both authorities');
      print('2. run `scriptorium certificate renew --all` to reissue all certificates, and copy the directories again');
      print('3. run `scriptorium certificate replace-ca --finish` to remove the former authority, and copy them again');
    }
    return EXIT.done;
  },
});

const { cluster: _file, tls: _tls, ...bySecret } = clusterOptions;

/**
 * Defines `certificate from-secret`. A cluster with a secret derives its certificates from that secret,
 * and has no cluster file. This command writes a certificate and a cluster file for a program that must not get the
 * secret.
 */
const fromSecret = (parent: string): Command =>
  defineCommand({
    parent,
    name: 'from-secret',
    summary: 'make or renew a certificate, and a cluster file, for a cluster that has a secret',
    examples: ['app --peers s-0.s:7101,s-1.s:7101,s-2.s:7101 --secret-file secret --out-dir app'],
    operands: ['name'],
    options: {
      name: identifier({ description: 'Name of the holder.' }),
      ...bySecret,
      role: choice({
        description:
          'A client reads and writes; an admin may also change the cluster; a worker is embedded in a program.',
        defaultValue: 'client',
        choices: ['client', 'admin', 'worker'],
      }),
      outDir: directoryPath({ description: 'Directory for cluster.json and tls; by default NAME.' }),
      days: certificateDays,
      json,
    },
    async run(settings) {
      const { name: id, role, days } = settings;
      if (id === undefined || settings.secretFile === undefined)
        throw badOption('a name, --peers and --secret-file must be given');
      const { secret, file: cluster } = await readCluster({ ...settings, cluster: undefined, tls: undefined });
      const name = { clusterId: cluster.clusterId, role, id };
      const root = settings.outDir ?? id;
      const tls = join(root, 'tls');
      const file = join(root, 'cluster.json');
      const before = await certificateAt(tls);
      // The command may renew its own earlier output, but must not overwrite the files of another holder or cluster.
      if (before === null ? existsSync(file) : uriOf(before.name) !== uriOf(name))
        throw new ScriptoriumError(
          'NOT_EMPTY',
          `${root} belongs to another holder or cluster; remove it, or choose another --out-dir`,
        );
      const files = await secret!.issue({ name, hosts: [], days });
      for (const directory of [root, tls]) makeDirectory(directory);
      await writeCertificate(tls, files);
      if (!existsSync(file)) await writeClusterFile(file, cluster);
      if (settings.json) printJson({ directory: tls, cluster: file, clusterId: cluster.clusterId });
      else
        print(
          `made a certificate for ${role}/${id} in ${tls}, valid for ${days} days; run commands with --cluster ${file}`,
        );
      return EXIT.done;
    },
  });

export const CERTIFICATE_COMMANDS: readonly Command[] = [
  initCertificates,
  requireCertificates,
  ...(['node', 'scribe', 'worker', 'client', 'admin'] as const).map(makeCertificate),
  fromSecret(parent),
  listCertificates,
  renewCertificates,
  revokeCertificates,
  replaceAuthority,
];
