/** `certificate from-secret`: a certificate and a cluster file for a cluster that runs with `--peers`. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { ScriptoriumError } from '../../../base/errors.ts';
import { uriOf } from '../../../net/tls/certified-name.ts';
import { writeClusterFile } from '../../../ops/operator/files/cluster-file.ts';
import { makeDirectory, OWNER_ONLY, replaceFile } from '../../../ops/operator/files/directories.ts';
import { certificateAt } from '../../../ops/operator/pki/certificates.ts';
import { type Command, type CommandGroup, defineCommand } from '../../command.ts';
import { EXIT } from '../../exit-codes.ts';
import { certificateDays } from '../../options/certificate-days.ts';
import { badOption, choice, directoryPath, identifier } from '../../options/options.ts';
import { peerOptions, peersIn } from '../../options/peer-options.ts';
import { json } from '../../options/shared.ts';
import { print, printJson } from '../../output.ts';

export const fromSecret = (group: CommandGroup): Command =>
  defineCommand({
    group,
    name: 'from-secret',
    summary: 'make or renew a certificate, and a cluster file, for a cluster that runs with --peers',
    examples: ['app --peers s-0.s:7101,s-1.s:7101,s-2.s:7101 --secret-file secret --out-dir app'],
    operands: ['name'],
    options: {
      name: identifier({ description: 'Name of the holder.', defaultValue: undefined }),
      ...peerOptions,
      role: choice({
        description:
          'A client reads and writes; an admin may also change the cluster; a worker is embedded in a program.',
        defaultValue: 'client',
        choices: ['client', 'admin', 'worker'],
      }),
      outDir: directoryPath({
        description: 'Directory for cluster.json and tls; without it NAME.',
        defaultValue: undefined,
      }),
      days: certificateDays,
      json,
    },
    async run(settings) {
      const { name: id, role, days } = settings;
      const given = peersIn(settings, []);
      if (id === undefined || given === null) throw badOption('the name, --peers and --secret-file are needed');
      const { secret, cluster } = await (await import('../../by-peers.ts')).askForCluster(given, id);
      const name = { clusterId: cluster.clusterId, role, id };
      const root = settings.outDir ?? id;
      const [tls, file] = [join(root, 'tls'), join(root, 'cluster.json')];
      const before = await certificateAt(tls);
      if (before === null ? existsSync(file) : uriOf(before.name) !== uriOf(name))
        throw new ScriptoriumError(
          'NOT_EMPTY',
          `${root} is for another holder or cluster; remove it, or name another --out-dir`,
        );
      const { key, certificates, bundle } = await secret.issue({ name, hosts: [], days });
      for (const directory of [root, tls]) makeDirectory(directory);
      await replaceFile(join(tls, 'ca.crt'), bundle);
      await replaceFile(join(tls, 'tls.key'), key, OWNER_ONLY);
      await replaceFile(join(tls, 'tls.crt'), certificates);
      if (!existsSync(file)) await writeClusterFile(file, cluster);
      if (settings.json) printJson({ directory: tls, cluster: file, clusterId: cluster.clusterId });
      else
        print(
          `made a certificate for ${role}/${id} in ${tls}, valid for ${days} days; commands take --cluster ${file}`,
        );
      return EXIT.done;
    },
  });
