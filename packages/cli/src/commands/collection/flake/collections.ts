/** Evaluates the output `n3x` of a flake, and makes declarations of it. docs/reference/flake-options.md has its form. */

import { type Declaration, firstDuplicate, isNamedInProject } from '@n3x/core/api/collection-routes';
import { FLAKE_COLLECTIONS_MAX } from '@n3x/core/api/flake-content';
import { nixName, nixString } from '@n3x/core/base/nix-text';
import { collectionNameSchema, DECLARED_MAX } from '@n3x/core/model/collection/collection';
import { isHeadOf } from '@n3x/core/model/follow/flake-origin';
import { imageNameFor } from '@n3x/core/model/image/image';
import { describeIssues, issueLine } from '@n3x/core/model/issues';
import { ROOT_VOLUME } from '@n3x/core/model/vm/boot-limits';
import { SOURCE_ROLES } from '@n3x/core/model/vm/built';
import { parseAttribute } from '@n3x/core/model/vm/flake-attribute';
import { sizeFromFlakeText } from '@n3x/core/model/vm/spec-rules';
import type { VmSpec } from '@n3x/core/model/vm/vm';
import { z } from 'zod';
import { UsageError } from '../../../sdk/errors/usage-error.ts';
import { enlargeDisk } from '../../../sdk/requests/boot.ts';
import { DEFAULT_PROJECT, nameInProject, vmNameIn } from '../../../sdk/requests/project-name.ts';
import { declarationOf, draftOf, valuesSchema } from './declarations.ts';
import { type Values, withOptionNames } from './option-types.ts';
import type { Group } from './options.ts';
import { keepPresentOrder } from './present-order.ts';
import { invalidFlake, type Programs } from './programs.ts';
import type { FlakeSource, References } from './source.ts';

/** The version of the output that this build reads. */
const VERSION = 1;
/** Maximum size in bytes of one collection as JSON. The API takes 1 MiB. */
const BYTES_MAX = 1_048_000;
const MIB = 1_048_576;

/** One collection of a flake. */
export interface Collection {
  readonly collection: string;
  readonly objects: Declaration[];
  /** Where each object is declared, by `KIND NAME`. */
  readonly places: ReadonlyMap<string, string>;
  /**
   * Notes about options that have no effect, by `KIND NAME`. They are collected here, because a declaration no longer
   * shows whether a default value was set explicitly.
   */
  readonly unused: ReadonlyMap<string, string>;
}

/** The parts of the cluster's current state that declarations depend on. */
export interface ClusterContents {
  readonly existing: readonly Declaration[];
  /** The size of each image, by name. */
  readonly imageBytes: Readonly<Record<string, number>>;
  /** For checks without a cluster: returns why a plan would refuse the object. */
  problemOf?(object: Declaration): string | undefined;
}

const outputSchema = z.object({
  /** Null if they are not known. */
  hosts: z.array(z.string()).nullable(),
  n3x: z
    .object({
      version: z.unknown(),
      collections: z.unknown(),
      places: z.record(z.string(), z.string()).catch({}),
      guests: z.array(z.string()),
    })
    .nullable(),
});
type Output = z.infer<typeof outputSchema>;

/**
 * Returns the text of a wrapper flake that extracts plain data from the flake `ref`. As an input of the wrapper, that
 * flake is evaluated in the same way as on hosts.
 */
function readerText(ref: string): string {
  return `{
  inputs.it.url = ${nixString(ref)};
  outputs = { self, it }: {
    content = {
      hosts = builtins.attrNames (it.nixosConfigurations or { });
      n3x = if it ? n3x then {
        version = it.n3x.version or null;
        collections = if it.n3x.version or null == ${VERSION} then it.n3x.collections or { } else { };
        places = it.n3x.places or { };
        guests = builtins.attrNames (it.n3x.guestModules or { });
      } else null;
    };
  };
}
`;
}

/** The spec of a VM, or the template of a set. */
export function guestSpec(object: Declaration | undefined): VmSpec | undefined {
  return object?.kind === 'vm' ? object.spec : object?.kind === 'vmset' ? object.template : undefined;
}

/** Matches the ways in which a flake can refer to itself, such as `.` or `path:.`, up to the `#`. */
const OWN_FLAKE = /^(?:(?:path:|git\+file:)?\.\/?(?=#|$)|(?=#))/;

/**
 * Writes the URL of the flake's own branch as `.`. A guest with that URL would keep its first build, because no commit
 * changes its declaration.
 */
function withDot(written: unknown, self: string): string {
  return String(written).replace(/^[^#]+/, (ref) => (isHeadOf(ref, self) ? '.' : ref));
}

/**
 * Returns a guest's options with references to the flake itself replaced by `self`, and with the guest's entry of
 * `n3x.guestModules` added to its modules.
 */
function withOwnFlake(name: string, values: Values, { hosts, n3x }: Output, { self }: References): Values {
  const flake = withDot(values['flake'], self);
  const modules = [values['modules'] ?? []].flat().map((one) => withDot(one, self).replace(OWN_FLAKE, () => self));
  // Replace the dot, which an attribute in a path cannot contain. This is unambiguous, because names have no
  // underscores.
  const key = name.replace('.', '_');
  const moduleValues = {
    modules: n3x?.guests.includes(key) ? [...modules, `${self}#n3x.guestModules.${key}`] : modules,
  };
  if (!OWN_FLAKE.test(flake)) return { ...values, ...moduleValues };
  const written = flake.replace(/^[^#]*#?(?:nixosConfigurations\.)?/, '');
  const attribute = written || nameInProject(name);
  const { output, configuration } = parseAttribute(attribute);
  // Accept the attribute unless it names a NixOS configuration that the flake is known to lack.
  if (output === 'n3x.guests' || hosts?.includes(configuration) !== false)
    return { ...values, ...moduleValues, flake: `${self}#${attribute}` };
  throw new UsageError(`--flake: this flake has no nixosConfigurations.${configuration}`);
}

/**
 * Fills in defaults in `object`: a generated NixOS VM gets the flake's inputs, and a disk without a size becomes large
 * enough for its image.
 */
function fillDefaults(
  object: Declaration,
  values: Values,
  references: References,
  { imageBytes }: ClusterContents,
  stored: Declaration | undefined,
): void {
  const source = guestSpec(object)?.source;
  if (source?.kind !== 'inline') return;
  for (const role of source.boot === undefined ? SOURCE_ROLES : []) {
    const ref = references[role];
    if (ref !== undefined && values[role] === undefined) source[role] ??= ref;
  }
  const [disk] = source.volumes;
  if (values['image'] === undefined || values['disk'] !== undefined || disk?.image === undefined) return;
  const storedSource = guestSpec(stored)?.source;
  const storedRoot =
    storedSource?.kind === 'inline' ? storedSource.volumes.find(({ name }) => name === ROOT_VOLUME) : undefined;
  enlargeDisk(
    disk,
    {},
    storedRoot === undefined ? imageBytes[imageNameFor(object.name, disk.image)] : storedRoot.sizeMib * MIB,
  );
}

/**
 * Validates a value against a schema. Throws `FlakeError` with `place` and the first problem, preferring an unknown
 * field.
 */
export function validated<Schema extends z.ZodType>(schema: Schema, value: unknown, place: string): z.output<Schema> {
  const parsed = schema.safeParse(value);
  if (parsed.success) return parsed.data;
  const issues = describeIssues(parsed.error, schema, value);
  throw invalidFlake(
    `${place}: ${issueLine([...issues.filter(({ unknownField }) => unknownField), ...issues].slice(0, 1))}`,
  );
}

/** The inputs that all objects of one flake are read with. Each group is one kind of object with its options. */
interface ReadContext {
  readonly groups: readonly Group[];
  readonly output: Output;
  readonly references: References;
  readonly present: ClusterContents;
}

async function readObject(
  reading: ReadContext,
  group: Group,
  nameInFlake: string,
  given: Values,
): Promise<Declaration> {
  const name = isNamedInProject(group.kind) ? vmNameIn(DEFAULT_PROJECT, nameInFlake) : nameInFlake;
  const isGuest = group.kind === 'vm' || group.kind === 'vmset';
  const values = isGuest ? withOwnFlake(nameInFlake, given, reading.output, reading.references) : given;
  const object = declarationOf(await draftOf(group, name, values), values['extra']);
  const stored = reading.present.existing.find((one) => one.kind === object.kind && one.name === object.name);
  fillDefaults(object, values, reading.references, reading.present, stored);
  keepPresentOrder(group.options, values, object, stored);
  return object;
}

async function readCollection(reading: ReadContext, name: string, written: unknown): Promise<Collection> {
  const path = `n3x.collections.${nixName(name)}`;
  const collection = validated(collectionNameSchema, vmNameIn(DEFAULT_PROJECT, name), path);
  const shape = reading.groups.map((group) => [group.name, z.record(z.string(), z.unknown()).default({})] as const);
  const members = validated(z.strictObject(Object.fromEntries(shape)), written, path);
  const targets = Object.keys(members['backupTargets'] ?? {});
  const objects: Declaration[] = [];
  const places = new Map<string, string>();
  const unused = new Map<string, string>();
  for (const group of reading.groups) {
    const schema = valuesSchema(group.options);
    const defaults = group.kind === 'backupschedule' && targets.length === 1 ? { target: targets[0] } : {};
    for (const [key, values] of Object.entries(members[group.name] ?? {})) {
      const option = `${group.name}.${nixName(key)}`;
      const file = reading.output.n3x?.places[`${name}/${group.name}/${key}`];
      const place = file === undefined ? `${path}.${option}` : `${file}: ${option}`;
      const given: Values = { ...defaults, ...validated(schema, values, place) };
      const refusal = (why: string) => invalidFlake(`${place}: ${withOptionNames(why, group.options)}`);
      const object = await readObject(reading, group, key, given).catch((error: unknown) => {
        throw error instanceof UsageError ? refusal(error.message) : error;
      });
      const problem = reading.present.problemOf?.(object);
      if (problem !== undefined) throw refusal(problem);
      // A guest with its own flake takes its size from there, so these options have no effect.
      const ignoredSizeOptions = ['memory', 'vcpu'].filter((one) => given['flake'] !== undefined && one in given);
      if (ignoredSizeOptions.length > 0)
        unused.set(`${object.kind} ${object.name}`, `${place}: ${sizeFromFlakeText(ignoredSizeOptions)}`);
      if (objects.push(object) > DECLARED_MAX)
        throw invalidFlake(`${path} has more than ${DECLARED_MAX} objects: split it in two`);
      places.set(`${object.kind} ${object.name}`, file ?? place);
    }
  }
  if (Buffer.byteLength(JSON.stringify(objects)) <= BYTES_MAX) return { collection, objects, places, unused };
  throw invalidFlake(`${path} has more than 1 MiB, counted with all defaults: split it in two`);
}

function refuseDuplicates(collections: readonly Collection[]): void {
  const all = collections.flatMap(({ objects, places }) =>
    objects.map(({ kind, name }) => ({ kind, name, place: places.get(`${kind} ${name}`) })),
  );
  const [first, second] = (firstDuplicate(all) ?? []).map((at) => all[at]);
  if (first !== undefined && second !== undefined) {
    throw invalidFlake(
      `${second.place}: the name ${second.name} is already used at ${first.place}: rename or remove one`,
    );
  }
  const duplicate = collections.find(
    (one, at) => collections.findIndex((other) => other.collection === one.collection) < at,
  );
  if (duplicate !== undefined)
    throw invalidFlake(`n3x.collections has ${duplicate.collection} twice: leave "default." out`);
}

/**
 * Evaluates a flake, and returns its collections (undefined without an output `n3x`) and the names of its NixOS
 * configurations. Guests refer to the flake's current commit. No NixOS system is evaluated. Rejects with `FlakeError`.
 */
export async function readCollections(
  programs: Pick<Programs, 'evaluate'>,
  groups: readonly Group[],
  source: FlakeSource,
  present: ClusterContents,
): Promise<{ readonly collections: Collection[] | undefined; readonly hosts: string[] }> {
  const printed = await programs.evaluate({ 'flake.nix': readerText(source.here.self) }, 'content', 'the flake');
  const output = validated(outputSchema, printed, 'the flake');
  const { n3x } = output;
  const hosts = output.hosts ?? [];
  if (n3x === null) return { collections: undefined, hosts };
  if (n3x.version !== VERSION) {
    const advice =
      typeof n3x.version === 'number'
        ? 'upgrade n3x, or pin the input n3x to this release'
        : 'see `n3xctl manual flake`';
    throw invalidFlake(`the output n3x of the flake does not have version ${VERSION}: ${advice}`);
  }
  const written = Object.entries(validated(z.record(z.string(), z.unknown()), n3x.collections, 'n3x.collections'));
  if (written.length > FLAKE_COLLECTIONS_MAX)
    throw invalidFlake(`a flake has at most ${FLAKE_COLLECTIONS_MAX} collections`);
  const reading = { groups, output, references: source.there, present };
  const collections: Collection[] = [];
  for (const [name, members] of written) collections.push(await readCollection(reading, name, members));
  refuseDuplicates(collections);
  return { collections, hosts };
}
