/** Reads the files of a collection. Every mistake is one line with its file and line number. */
import { lstat, readdir, realpath, stat } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { type Declaration, declarationSchema, firstDuplicate, isNamedInProject } from '@n3x/core/api/collection-routes';
import { normalized } from '@n3x/core/api/normalize';
import { HIDDEN_TEXT } from '@n3x/core/base/hidden';
import { pasteHint } from '@n3x/core/base/text-file';
import { collectionNameSchema, DECLARED_MAX } from '@n3x/core/model/collection/collection';
import { describeIssues, type Issue, issueLine } from '@n3x/core/model/issues';
import { findHidden } from '@n3x/core/model/vm/fields/private-values';
import { z } from 'zod';
import type { Context } from '../../invocation/context.ts';
import { reasonOf } from '../../sdk/errors/file-error.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { vmNameIn } from '../../sdk/requests/project-name.ts';
import { printable } from '../../sdk/texts/printable.ts';
import { inputName, readText } from '../../terminal/text-input.ts';
import { documentsIn, type ParsedObject } from './documents.ts';

/** Maximum number of directory entries that one command looks at. */
const ENTRIES_MAX = 10_000;
/** Maximum size in bytes of all objects as JSON. The API takes 1 MiB. */
const BYTES_MAX = 1_048_000;
const YAML_OR_JSON = /\.(ya?ml|json)$/i;

/** Advice for values that YAML reads as another type than their author meant. */
function typeHint({ mistyped }: Issue): string | undefined {
  const { expected, value } = mistyped ?? {};
  if (expected === 'boolean') return 'write true or false';
  if (expected === 'string')
    return typeof value === 'number' || typeof value === 'boolean' ? 'put it in quotes' : undefined;
  const isNumber = expected === 'int' || expected === 'number';
  return isNumber && typeof value === 'string' && /^\d/.test(value) ? 'write it without quotes or a unit' : undefined;
}

const headerSchema = z.strictObject({ collection: collectionNameSchema });

/** The content of the files. */
export interface Files {
  readonly collection: string;
  readonly objects: Declaration[];
  /** `FILE:LINE` of each object, by `KIND NAME`. */
  readonly places: ReadonlyMap<string, string>;
}

/** Whether an entry is hidden, or a link that `nix build` has left. */
async function isSkipped(directory: string, name: string): Promise<boolean> {
  return (
    name.startsWith('.') || (/^result(-\w+)*$/.test(name) && (await lstat(join(directory, name))).isSymbolicLink())
  );
}

/**
 * Reads the objects of one file, and throws if the file is empty. A failed `nix eval` leaves empty output, also in a
 * file inside a directory, and that must not count as a request to prune everything. `isNamed`: the user named the file
 * itself.
 */
async function readDocuments({ terminal }: Context, file: string, isNamed: boolean): Promise<ParsedObject[]> {
  const text = await readText(terminal, file, undefined, (loose) => documentsIn(file, loose));
  const documents = documentsIn(inputName(file), text);
  if (isNamed ? documents.length > 0 : text.trim() !== '') return documents;
  throw new UsageError(`${printable(inputName(file))} is empty: write [] for no objects`);
}

/** The named files, and those in the named directories at any depth, each once. Hidden entries are left out. */
async function listFiles(cwd: string, paths: readonly string[]): Promise<string[]> {
  const seen = new Set<string>();
  let entries = 0;
  const list = async (path: string, isNamed: boolean): Promise<string[]> => {
    if (path === '-') return [path];
    if (++entries > ENTRIES_MAX)
      throw new UsageError(`the directories have over ${ENTRIES_MAX} entries: name a smaller one`);
    const full = resolve(cwd, path);
    const stats = await stat(full);
    // A pipe, as from `<(nix eval)`, has no real path.
    if (!stats.isDirectory() && !stats.isFile()) return isNamed ? [path] : [];
    if (stats.isFile() && !isNamed && !YAML_OR_JSON.test(path)) return [];
    const real = await realpath(full);
    if (seen.has(real)) return [];
    seen.add(real);
    if (stats.isFile()) return [path];
    const found: string[] = [];
    for (const name of (await readdir(full)).sort()) {
      if (!(await isSkipped(full, name))) found.push(...(await list(join(path, name), false)));
    }
    return found;
  };
  const files: string[] = [];
  for (const path of new Set(paths)) {
    try {
      files.push(...(await list(path, true)));
    } catch (error) {
      throw error instanceof UsageError ? error : new UsageError(`cannot read ${inputName(path)}: ${reasonOf(error)}`);
    }
  }
  if (files.length === 0) throw new UsageError(`${paths.join(', ')} has no .yaml, .yml or .json file`);
  return files;
}

/** Validates an object against a schema. Throws `UsageError` with the file, the line and the first problem. */
function validated<Schema extends z.ZodType>(
  schema: Schema,
  { value, place, line: lineOf }: ParsedObject,
): z.output<Schema> {
  const parsed = schema.safeParse(value);
  if (parsed.success) return parsed.data;
  const issues = describeIssues(parsed.error, schema, value);
  // A misspelt field is reported as both unknown and missing. Prefer "unknown", which shows the typo.
  const [first] = [...issues.filter(({ unknownField }) => unknownField), ...issues];
  const line = printable(issueLine(first === undefined ? [] : [first]));
  const advice = first && (pasteHint(lineOf?.(first.steps) ?? '') ?? typeHint(first));
  throw new UsageError(`${place(first?.steps)}: ${line}${advice === undefined ? '' : `: ${advice}`}`);
}

/** Returns the object with the name in `field` qualified by the selected project. */
function withQualifiedName(project: string, found: ParsedObject, field: string): ParsedObject {
  const fields: Record<string, unknown> = Object(found.value);
  const name = fields[field];
  return typeof name === 'string' ? { ...found, value: { ...fields, [field]: vmNameIn(project, name) } } : found;
}

/** The name of a collection as the API takes it. */
export function collectionFlag(context: Context, collection: string): string {
  const value = vmNameIn(context.project, collection);
  return validated(collectionNameSchema, { value, place: () => '--collection' });
}

/** Reads and checks all files. Names without a project belong to the selected one. Throws `UsageError`. */
export async function readFiles(
  context: Context,
  paths: readonly string[],
  collectionOption: string | undefined,
): Promise<Files> {
  const { terminal, project } = context;
  if (paths.length === 0)
    throw new UsageError(
      'name your files with -f PATH, or a flake with --flake REF',
      '"n3xctl export" prints a first one',
    );
  // The collection, and what named it first: the flag, or a place in a file.
  let namedCollection =
    collectionOption === undefined
      ? undefined
      : { collection: collectionFlag(context, collectionOption), by: '--collection' };
  const objects: Declaration[] = [];
  const places: string[] = [];
  let bytes = 0;
  for (const file of await listFiles(terminal.cwd, paths)) {
    for (const found of await readDocuments(context, file, paths.includes(file))) {
      const { kind, collection: header }: Record<string, unknown> = Object(found.value);
      if (header !== undefined) {
        if (kind !== undefined) {
          throw new UsageError(
            `${found.place(['collection'])}: "collection" needs its own document: put a line with --- after it`,
          );
        }
        const { collection } = validated(headerSchema, withQualifiedName(project, found, 'collection'));
        namedCollection ??= { collection, by: found.place() };
        if (namedCollection.collection === collection) continue;
        throw new UsageError(
          `${found.place()}: names collection ${collection}, but ${namedCollection.by} names ${namedCollection.collection}: apply one at a time`,
        );
      }
      const declared = isNamedInProject(kind) ? withQualifiedName(project, found, 'name') : found;
      const object = validated(declarationSchema, { ...declared, value: normalized(declared.value) });
      const hidden = findHidden(object);
      if (hidden !== undefined)
        throw new UsageError(`${found.place(['name'])}: ${object.name}: ${hidden}: ${HIDDEN_TEXT}`);
      bytes += Buffer.byteLength(JSON.stringify(object)) + 1;
      if (objects.push(object) > DECLARED_MAX || bytes > BYTES_MAX) {
        throw new UsageError(
          `${found.place()}: a collection has at most ${DECLARED_MAX} objects and 1 MiB, counted with all defaults. Up to here it has ${objects.length} objects and ${Math.ceil(bytes / 1024)} KiB: split it in two`,
        );
      }
      places.push(found.place(['name']));
    }
  }
  const duplicate = firstDuplicate(objects);
  if (duplicate !== undefined) {
    const [first, second] = duplicate;
    throw new UsageError(
      `${places[second]}: the name ${objects[second]?.name} is already used at ${places[first]}: rename or remove one`,
    );
  }
  if (namedCollection === undefined) {
    throw new UsageError(
      'the files name no collection: begin one with "collection: NAME" and "---", or add --collection NAME',
    );
  }
  const byName = objects.map(({ kind, name }, at) => [`${kind} ${name}`, places[at] ?? ''] as const);
  return { collection: namedCollection.collection, objects, places: new Map(byName) };
}
