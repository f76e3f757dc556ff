#!/usr/bin/env node
/**
 * Reads the public API of the compiled package with TypeDoc. Fails if an export or one of its members has no docstring, a docstring
 * lacks a tag or has a broken link, or a signature names a type that no entry point exports.
 *
 *   node scripts/api.mjs [DIRECTORY]      also writes the reference there, as web pages
 */
import { readFileSync } from 'node:fs';
import { register } from 'node:module';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { ROOT } from './steps.mjs';

register('./typescript-6.mjs', import.meta.url);
const { Application, ReflectionKind: Kind, TypeScript: ts } = await import('typedoc');

const CALL_TAGS = ['@example', '@throws'];
/** Also those that are exported only as types, which TypeDoc calls interfaces. */
const classes = new Set();

const commentsOf = (item) =>
  [item, item.getSignature, ...(item.signatures ?? item.type?.declaration?.signatures ?? [])].flatMap(
    (part) => part?.comment ?? [],
  );

/** What the docstring of `item` lacks, which may be all of it. */
function lacking(item, tags) {
  const comments = commentsOf(item);
  const missing = comments.length === 0 ? ['docstring'] : tags.filter((tag) => !comments.some((it) => it.getTag(tag)));
  return missing.map((what) => `${item.getFriendlyFullName()} has no ${what}`);
}

/** Everything needs a docstring, an option also its default, and a call an example and its errors. */
function* faultsOf(item) {
  const isOptions = /(Options|Limits)$/.test(item.name);
  if (isOptions && !item.kindOf(Kind.Interface)) yield `${item.name} must be an interface`;
  yield* lacking(item, item.kindOf(Kind.Function) ? CALL_TAGS : []);
  // One example may stand for a whole class of small methods.
  const needsExamples = classes.has(item) && lacking(item, CALL_TAGS).length > 0;
  for (const member of item.children ?? []) {
    if (member.name === '[asyncDispose]') continue;
    if (member.kindOf(Kind.Constructor) && !needsExamples) continue;
    const isCall = member.kindOf([Kind.Method, Kind.Constructor]);
    if (isOptions && member.flags.isOptional) yield* lacking(member, ['@defaultValue']);
    else yield* lacking(member, isCall && needsExamples ? CALL_TAGS : []);
  }
}

const { name, exports } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));
const entries = Object.entries(exports).filter(([, { types }]) => types !== undefined);
const program = ts.createProgram(
  entries.map(([, { types }]) => join(ROOT, types)),
  { module: ts.ModuleKind.NodeNext, lib: ['lib.es2023.d.ts'], types: ['node'], strict: true },
);
const app = await Application.bootstrap(
  {
    name: 'Scriptorium',
    readme: 'none',
    logLevel: 'Warn',
    disableSources: true,
    excludeExternals: true,
    jsDocCompatibility: { defaultTag: false }, // defaults are prose
    useFirstParagraphOfCommentAsSummary: true,
    groupOrder: ['Functions', 'Classes', 'Variables', 'Constructors', 'Methods', '*'],
    sort: ['static-first', 'required-first', 'alphabetical'],
    navigation: { includeFolders: false, includeGroups: true },
  },
  [],
);
app.converter.on('createDeclaration', (context, item) => {
  if (context.getSymbolFromReflection(item)?.flags & ts.SymbolFlags.Class) classes.add(item);
});
// A class that declares no public constructor would be shown with an empty one, or with that of `Error`.
app.converter.on('createSignature', (context, signature, declaration) => {
  if (signature.kindOf(Kind.ConstructorSignature) && declaration?.kind !== ts.SyntaxKind.Constructor)
    app.converter.on('resolveBegin', () => context.project.removeReflection(signature.parent));
});
const project = app.converter.convert(
  entries.map(([path, { types }]) => ({
    displayName: join(name, path),
    program,
    sourceFile: program.getSourceFile(join(ROOT, types)),
  })),
);

// An example is indented below its tag, and TypeDoc trims only its first line.
for (const { comment } of Object.values(project.reflections))
  for (const part of comment?.getTags('@example').flatMap(({ content }) => content) ?? [])
    part.text = part.text.replaceAll(/^ {2}/gm, '');

app.validate(project);
for (const item of project.children.flatMap(({ children }) => children))
  if (!item.kindOf(Kind.Reference)) for (const fault of faultsOf(item)) app.logger.error(fault);

const [directory] = process.argv.slice(2);
if (directory !== undefined) {
  await app.generateDocs(project, resolve(directory));
  console.log(`The API reference: ${pathToFileURL(join(directory, 'index.html'))}`);
}
if (app.logger.hasErrors() || app.logger.hasWarnings()) process.exitCode = 1;
