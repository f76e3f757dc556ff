#!/usr/bin/env node
/**
 * Checks the public API of the compiled package: API Extractor's report of each entry point must be the one in
 * docs/reference/api, every type in a signature must be exported by an entry point, and docstrings must have their tags.
 *
 *   node scripts/api.mjs [--update]      --update rewrites the reports, after a deliberate change
 */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { CompilerState, Extractor, ExtractorConfig } from '@microsoft/api-extractor';
import { ROOT } from './steps.mjs';

const isUpdate = process.argv.includes('--update');
const scratch = mkdtempSync(join(tmpdir(), 'scriptorium-api-'));
const packageJsonFullPath = join(ROOT, 'package.json');
const entryPoints = Object.entries(JSON.parse(readFileSync(packageJsonFullPath, 'utf8')).exports)
  .filter(([, { types }]) => types !== undefined)
  .map(([path, { types }]) => ({ name: basename(join('scriptorium', path)), file: join(ROOT, types) }));
const files = entryPoints.map(({ file }) => file);

const configure = ({ name, file }) =>
  ExtractorConfig.prepare({
    packageJsonFullPath,
    configObject: {
      projectFolder: ROOT,
      mainEntryPointFilePath: file,
      newlineKind: 'lf',
      compiler: {
        overrideTsconfig: {
          files,
          compilerOptions: { target: 'es2023', module: 'nodenext', types: ['node'], skipLibCheck: true },
        },
      },
      apiReport: {
        enabled: true,
        reportFileName: name,
        reportFolder: join(ROOT, 'docs', 'reference', 'api'),
        reportTempFolder: scratch,
      },
      docModel: { enabled: true, apiJsonFilePath: join(scratch, `${name}.api.json`) },
      messages: {
        compilerMessageReporting: { default: { logLevel: 'error' } },
        extractorMessageReporting: {
          default: { logLevel: 'error' },
          'ae-missing-release-tag': { logLevel: 'none' },
          'ae-undocumented': { logLevel: 'none' },
        },
        // An example is plain code after its tag, as editors want it. TSDoc would want its braces escaped.
        tsdocMessageReporting: { default: { logLevel: 'none' } },
      },
    },
  });

/** Yields a line for each option without its default, and for each call without an example or its errors. */
function* missingTags(items) {
  const lacking = (item, name, tags) =>
    tags.filter((tag) => !item.docComment.includes(tag)).map((tag) => `${name} has no ${tag}`);
  const implementedBy = ({ implementsTokenRanges = [], excerptTokens }) =>
    implementsTokenRanges.map(({ startIndex }) => items.find(({ name }) => name === excerptTokens[startIndex].text));
  const CALL = ['@example', '@throws'];
  for (const item of items) {
    if (item.kind === 'Function') yield* lacking(item, item.name, CALL);
    if (/(Options|Limits)$/.test(item.name) && item.kind !== 'Interface') yield `${item.name} must be an interface`;
    for (const member of item.members ?? []) {
      const name = `${item.name}.${member.name ?? 'constructor'}`;
      if (/(Options|Limits)$/.test(item.name) && member.isOptional) yield* lacking(member, name, ['@defaultValue']);
      if (!['Method', 'Constructor'].includes(member.kind) || member.name === '[Symbol.asyncDispose]') continue;
      // One example may stand for a whole class of small methods.
      if (lacking(item, name, CALL).length === 0) continue;
      // An editor shows the docstring of the interface for a method that has none of its own.
      const inherited = implementedBy(item).flatMap(({ members }) => members);
      const documented = member.docComment ? member : inherited.find((other) => other.name === member.name);
      yield* lacking(documented ?? member, name, CALL);
    }
  }
}

/** The names that users can import, from whichever entry point. */
function exportedNames(program) {
  const checker = program.getTypeChecker();
  const exportsOf = (file) => checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(file)));
  return new Set(files.flatMap(exportsOf).map(({ name }) => name));
}

try {
  const configs = entryPoints.map(configure);
  const compilerState = CompilerState.create(configs[0], { additionalEntryPoints: files });
  const exported = exportedNames(compilerState.program);
  for (const config of configs) {
    const { succeeded, apiReportChanged } = Extractor.invoke(config, {
      compilerState,
      localBuild: isUpdate,
      printApiReportDiff: !isUpdate,
      messageCallback(message) {
        if (message.messageId === 'ae-forgotten-export' && exported.has(/"(\w+)"/.exec(message.text)[1]))
          message.logLevel = 'none';
        message.handled = message.logLevel === 'info';
      },
    });
    if (apiReportChanged && !isUpdate) console.error('If this change is meant, run `npm run api:update`.');
    const missing = [...missingTags(JSON.parse(readFileSync(config.apiJsonFilePath, 'utf8')).members[0].members)];
    for (const line of missing) console.error(line);
    if (!succeeded || missing.length > 0) process.exitCode = 1;
  }
} finally {
  rmSync(scratch, { recursive: true, force: true });
}
