/**
 * Turns the flake options of one object into its declaration. The options are first converted to command-line flags, so
 * that the flags' parsers can be reused.
 */
import { type Declaration, declarationSchema } from '@n3x/core/api/collection-routes';
import { normalized } from '@n3x/core/api/normalize';
import type { DeclaredKind } from '@n3x/core/model/collection/collection';
import { describeIssues, issueLine } from '@n3x/core/model/issues';
import { z } from 'zod';
import { UsageError } from '../../../sdk/errors/usage-error.ts';
import { parseApprovals } from '../../../sdk/requests/approvals.ts';
import type { PathBase } from '../../../sdk/requests/flake-reference.ts';
import { CATALOGUE_ENTRY, IMAGE_SYSTEMS, parseDigest, urlOf } from '../../../sdk/requests/image-source.ts';
import { networkRequest } from '../../../sdk/requests/network-request.ts';
import { DEFAULT_PROJECT } from '../../../sdk/requests/project-name.ts';
import { KEYS, parseNewProject } from '../../../sdk/requests/project-settings.ts';
import { parseProtection } from '../../../sdk/requests/protection.ts';
import { scheduleRequest } from '../../../sdk/requests/schedule-request.ts';
import { parseSetLimits } from '../../../sdk/requests/set-limits.ts';
import { textsOf } from '../../../sdk/requests/vm-flags.ts';
import { flagOf, vmRequest } from '../../../sdk/requests/vm-request.ts';
import { parseVolume } from '../../../sdk/requests/volume.ts';
import { entriesOf } from './entries.ts';
import { sizeText } from './entry-kinds.ts';
import {
  ENTRY_FIELDS,
  type EntryKind,
  entryKindOf,
  type FlakeOption,
  isRecord,
  type OptionType,
  type PlainType,
  RETENTION_UNITS,
  type Values,
} from './option-types.ts';
import type { Group } from './options.ts';

/** Makes the parsers of flags treat paths as remote, and read no local files. */
const PATH_BASE: PathBase = { cwd: '/', home: undefined, isRemote: true, withoutFiles: true };

const strings = z.union([z.array(z.string()), z.string()]);
const textOrNumber = z.union([z.string(), z.int()]);
const PLAIN_SCHEMAS: Readonly<Record<PlainType, z.ZodType>> = {
  string: z.string(),
  strings,
  words: z.union([z.array(textOrNumber), textOrNumber]),
  retention: z.union([textOrNumber, z.partialRecord(z.enum(Object.keys(RETENTION_UNITS)), z.int().min(0))]),
  bool: z.boolean(),
  int: z.int(),
  size: textOrNumber,
  duration: textOrNumber,
  quota: textOrNumber,
  autoOrInt: textOrNumber,
  hostFile: z.string(),
  pairs: z.record(z.string(), z.string()),
  content: z.string(),
  contents: strings,
  modules: z.array(z.string()),
  fields: z.record(z.string(), z.unknown()),
};

/** An option with entries is a set of them by name, a list of them, or a single argument of its flag. */
function entriesSchema({ fields, short }: EntryKind): z.ZodType {
  const entry = valuesSchema([...fields, ...ENTRY_FIELDS]);
  const named = short === undefined ? entry : z.union([entry, z.string()]);
  return z.union([z.record(z.string(), named), z.array(z.union([entry, textOrNumber])), textOrNumber]);
}

function schemaOf(type: OptionType): z.ZodType {
  if (typeof type === 'string') return PLAIN_SCHEMAS[type];
  if ('entries' in type) return entriesSchema(type.entries);
  if ('each' in type) return z.record(z.string(), valuesSchema(type.each));
  return 'choices' in type ? z.enum(type.choices) : z.int().min(type.range[0]).max(type.range[1]);
}

/**
 * The schema of the JSON that these options evaluate to. The Nix module has already checked the values, unless the
 * output was written without that module.
 */
export function valuesSchema(options: readonly FlakeOption[]): z.ZodType<Values> {
  const fields = options.map(({ name, type, required }) => [
    name,
    required ? schemaOf(type) : schemaOf(type).optional(),
  ]);
  return z.strictObject(Object.fromEntries(fields));
}

function pairTexts(pairs: unknown): string[] {
  return Object.entries(Object(pairs)).map((pair) => pair.join('='));
}

/** Converts an option's value to the value of its command-line flag. Undefined means that the flag is not given. */
function flagValue(option: FlakeOption, value: unknown): unknown {
  const { name, type } = option;
  if (name === 'cloudInit') return value ? 'on' : 'off';
  // False means that the flag is not given, except for the two whose default may be true.
  if (type === 'bool') return value || (name === 'tpm' || name === 'quiesce' ? false : undefined);
  if (type === 'retention') return retentionText(value);
  if (type === 'size') return sizeText(value);
  const lines = repeatedTexts(option, value);
  if (lines === undefined) return String(value);
  // An empty list becomes `none` for these two flags. If they were omitted, a VM would get an interface, and a network
  // would allow everything.
  return lines.length > 0 ? lines : name === 'net' || name === 'allow' ? ['none'] : undefined;
}

/** Returns one argument for each occurrence of a repeatable flag. Undefined for other flags. */
function repeatedTexts(option: FlakeOption, value: unknown): string[] | undefined {
  const { type } = option;
  const kind = entryKindOf(option);
  if (kind !== undefined) return entriesOf(option, kind, value).map(({ text }) => text);
  if (type === 'pairs') return pairTexts(value);
  const texts = [value].flat().map(String);
  if (type === 'contents') return texts.flatMap(sshKeyLines);
  return type === 'strings' || type === 'modules' ? texts : undefined;
}

function retentionText(value: unknown): string {
  if (!isRecord(value)) return String(value);
  return Object.entries(RETENTION_UNITS)
    .map(([unit, letter]) => `${value[unit] ?? 0}${letter}`)
    .join();
}

function sshKeyLines(text: string): string[] {
  if (text.includes('PRIVATE KEY')) throw new UsageError('--ssh-key: this is a private key: name its .pub file');
  return text.split('\n').flatMap((line) => (/^\s*(?:#|$)/.test(line) ? [] : line.trim()));
}

function flagsOf(options: readonly FlakeOption[], values: Values) {
  return Object.fromEntries<unknown>(
    options.flatMap((option) => {
      const value = values[option.name] === undefined ? undefined : flagValue(option, values[option.name]);
      return option.flag === undefined || value === undefined ? [] : [[option.flag.key, value]];
    }),
  );
}

/** Converts the options of a device on one host to its mapping: a folder, a USB device or PCI functions. */
function mappingOf([host, values]: [string, unknown]): object {
  const { pci, usb, folder, ...rest }: Values = Object(values);
  if ([pci, usb, folder].filter((one) => one !== undefined).length !== 1) {
    throw new UsageError(`hosts.${host}: name one of pci, usb and folder`);
  }
  if (folder !== undefined) return { type: 'folder', host, path: folder, ...rest };
  if (usb !== undefined) return { type: 'usb', host, id: usb, ...rest };
  return {
    type: 'pci',
    host,
    functions: Object.entries(Object(pci)).map(([address, id]) => ({ address, id })),
    ...rest,
  };
}

function imageOf({ source, sha256, arch, raw }: Values): object {
  const text = String(source);
  // Nix writes a hash in the SRI form, `sha256-BASE64`. Convert that to hex.
  const hex = String(sha256).replace(/^sha256-([\w+/]{43}=)$/, (_, base64) =>
    Buffer.from(base64, 'base64').toString('hex'),
  );
  const digest = parseDigest(sha256 === undefined ? undefined : hex);
  const isCatalogueEntry = CATALOGUE_ENTRY.test(text);
  if (isCatalogueEntry && digest !== undefined)
    throw new UsageError(`${text} is checked against its vendor's sums: leave --sha256 out`);
  return {
    source:
      source &&
      (isCatalogueEntry ? { type: 'catalogue', entry: text } : { type: 'url', url: urlOf(text), sha256: digest }),
    system: Object.entries(IMAGE_SYSTEMS).find(([word]) => word === arch)?.[1],
    format: raw ? 'raw' : undefined,
  };
}

/** Converts the replica, snapshot and backup options of one volume to its stored settings. */
function protectionOf(settings: unknown): object {
  const { keep, backup, ...others }: Values = Object(settings);
  const texts = pairTexts(keep === undefined ? others : { ...others, keep: retentionText(keep) });
  return Object.fromEntries(
    Object.entries({ ...parseProtection(texts), backup }).filter(([, value]) => (value ?? null) !== null),
  );
}

async function specOf(name: string, flags: Values): Promise<unknown> {
  const { nixpkgs, microvm, ...rest } = flags;
  // The volume of `from=` is no longer detached once the VM has taken it, so its size cannot be looked up and must be
  // in the option.
  const findVolume = async (uid: string) => {
    const volumes = textsOf(flags, 'volume').map((text) => parseVolume(text));
    const { sizeMib, fsType = 'ext4' } = volumes.find(({ from }) => from === uid) ?? {};
    if (sizeMib === undefined) throw new UsageError(`--volume: add the size of ${uid} with size=`);
    return { uid, sizeMib, fsType };
  };
  const sources = Object.entries({ nixpkgs, microvm }).filter(([, ref]) => ref !== undefined && ref !== 'default');
  return (await vmRequest(name, { ...rest, ...Object.fromEntries(sources), start: true }, PATH_BASE, findVolume)).spec;
}

/** Builds the fields of a declaration. `values` are its options, and `flags` the same as command-line flags. */
type Reader = (name: string, values: Values, flags: Values) => object | Promise<object>;

const READERS: Readonly<Record<DeclaredKind, Reader>> = {
  network: (name, _, flags) => networkRequest(name, flags),
  project: (_, values, flags) => ({
    ...parseNewProject(KEYS.flatMap((key) => (values[key] === undefined ? [] : `${key}=${values[key]}`))),
    approved: parseApprovals(flags, PATH_BASE).approve,
  }),
  backuptarget: (_, { repository }, flags) => ({ repository, ...flags }),
  backupschedule: (_, { target }, flags) => {
    if (target === undefined)
      throw new UsageError('--target is missing, and the collection does not have exactly one backup target');
    return scheduleRequest({ timeZone: 'UTC', ...flags, at: String(flags['at']), keep: String(flags['keep']) });
  },
  image: (_, values) => imageOf(values),
  device: (_, { hosts, grant = [DEFAULT_PROJECT] }) => ({
    mappings: Object.entries(Object(hosts)).map(mappingOf),
    projects: [grant].flat(),
  }),
  vm: async (name, { power, atNextStart, protected: isProtected, protection }, flags) => ({
    spec: await specOf(name, flags),
    power,
    atNextStart: atNextStart || undefined,
    protected: isProtected || undefined,
    volumes:
      protection && Object.fromEntries(Object.entries(protection).map(([volume, one]) => [volume, protectionOf(one)])),
  }),
  vmset: async (name, { count, power }, flags) => ({
    template: await specOf(name, flags),
    replicas: count,
    power,
    ...parseSetLimits(flags),
  }),
};

/**
 * Builds the draft of a declaration from the options: without the option `extra`, which patches in raw fields, and
 * without the defaults of the schema. Rejects with `UsageError`.
 */
export async function draftOf({ kind, options }: Group, name: string, values: Values): Promise<Values> {
  const draft = await READERS[kind](name, values, flagsOf(options, values));
  // The round trip through JSON drops undefined fields.
  return JSON.parse(JSON.stringify({ ...draft, kind, name }));
}

/** Applies a JSON merge patch, as in RFC 7396. */
export function mergePatch(target: unknown, patch: unknown): unknown {
  if (!isRecord(patch)) return patch;
  const fields = new Map(Object.entries(isRecord(target) ? target : {}));
  for (const [key, value] of Object.entries(patch)) {
    if (value === null) fields.delete(key);
    else if (value !== undefined) fields.set(key, mergePatch(fields.get(key), value));
  }
  return Object.fromEntries(fields);
}

/**
 * Applies `extra` to a draft as a merge patch, and validates the result. Throws a `UsageError` that names the flag or
 * field.
 */
export function declarationOf(draft: Values, extra: unknown = {}): Declaration {
  // The second patch keeps `extra` from changing the kind or the name.
  const written = normalized(mergePatch(mergePatch(draft, extra), { kind: draft['kind'], name: draft['name'] }));
  const parsed = declarationSchema.safeParse(written);
  if (parsed.success) return parsed.data;
  const issues = describeIssues(parsed.error, declarationSchema, written);
  const [issue] = [...issues.filter(({ unknownField }) => unknownField), ...issues];
  const [first, ...steps] = issue?.steps ?? [];
  // Name the flag if the problem is in a guest's spec and cannot come from `extra`. Otherwise name the field.
  const isInGuestSpec = (draft['kind'] === 'vm' && first === 'spec') || first === 'template';
  const comesFromFlag = isInGuestSpec && Object.keys(Object(extra)).length === 0;
  throw new UsageError(
    comesFromFlag ? `${flagOf(['spec', ...steps])}: ${issue?.message}` : issueLine(issue ? [issue] : []),
  );
}
