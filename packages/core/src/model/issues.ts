/**
 * Turns schema errors into lines for people: where the problem is, what is wrong, what was found instead and, for an
 * unknown name, which name was probably meant.
 */
import type { z } from 'zod';
import { HIDDEN, HIDDEN_TEXT } from '../base/hidden.ts';
import { nearest } from '../base/near-miss.ts';
import { withoutSecrets } from '../base/url-secrets.ts';

/** One problem with an input. */
export interface Issue {
  /** Where, as in `spec.volumes[0].sizeMib`; empty for the input as a whole. */
  readonly path: string;
  /** The same place as a list of keys. */
  readonly steps: readonly (string | number)[];
  /** What is wrong, and how to fix it. */
  readonly message: string;
  /** Set if the value has the wrong type. */
  readonly mistyped?: { readonly expected: string; readonly value: unknown };
  /** Set for a field that the schema lacks. `near` is the field that was probably meant. */
  readonly unknownField?: { readonly near: string | undefined };
}

/** At most this many issues are described. Users fix the first ones first. */
const MAX_ISSUES = 16;

type RawIssue = z.core.$ZodIssue;

/** Describes why `schema` rejected `input`. Never empty. */
export function describeIssues(error: z.core.$ZodError, schema: z.core.$ZodType, input: unknown): Issue[] {
  const found: Issue[] = [];
  const isMistyped = (issue: RawIssue) => issue.code === 'invalid_type';
  for (const issue of error.issues) {
    // If a value has the wrong type, report only that. Other issues at the same path, such as its length, add nothing.
    const { path } = issue;
    const typeIssue = error.issues.find((one) => isMistyped(one) && one.path.join() === path.join());
    if (typeIssue !== undefined && typeIssue !== issue) continue;
    found.push(...describeIssue(issue, [], schema, input));
    if (found.length >= MAX_ISSUES) break;
  }
  return found.slice(0, MAX_ISSUES);
}

/** All issues in one line, each with its path. */
export function issueLine(issues: readonly Issue[]): string {
  return issues.map((issue) => (issue.path === '' ? issue.message : `${issue.path}: ${issue.message}`)).join('; ');
}

/** Describes one issue of zod. `prefix` is the path of the union that it is nested in, if any. */
function describeIssue(
  issue: RawIssue,
  prefix: readonly PropertyKey[],
  schema: z.core.$ZodType,
  input: unknown,
): Issue[] {
  const steps = [...prefix, ...issue.path].map((step) => (typeof step === 'number' ? step : String(step)));
  const value = valueAt(input, steps);
  const singleIssue = (message: string, more: Partial<Issue> = {}): Issue[] => [
    { path: pathText(steps), steps, message, ...more },
  ];
  // Never echo this value: the user may have written the password itself instead of its hash.
  if (steps.at(-1) === 'passwordHash') return singleIssue(value === HIDDEN ? HIDDEN_TEXT : issue.message);
  if (steps.at(-1) === 'protected' && value === false)
    return singleIssue('only `n3xctl vm unprotect` ends a protection: run that, and leave this field out');
  switch (issue.code) {
    case 'unrecognized_keys':
      return issue.keys.slice(0, MAX_ISSUES).map((key) => {
        const place = [...steps, key];
        const near = suggestName(key, fieldsAt(schema, steps, input));
        const hint = near === undefined ? '' : `, did you mean "${near}"?`;
        return { path: pathText(place), steps: place, message: `unknown field${hint}`, unknownField: { near } };
      });
    case 'invalid_type':
      if (value === undefined) return singleIssue('is missing');
      return singleIssue(`must be ${kindText(issue.expected)} (got ${valueText(value)})`, {
        mistyped: { expected: issue.expected, value },
      });
    case 'invalid_value':
      return singleIssue(choiceText(issue.values.map(String), value));
    case 'too_small':
      return singleIssue(
        `must ${boundText(issue.origin, 'at least', issue.minimum, issue.inclusive !== false, value)}`,
      );
    case 'too_big':
      return singleIssue(`must ${boundText(issue.origin, 'at most', issue.maximum, issue.inclusive !== false, value)}`);
    case 'invalid_union': {
      if ('discriminator' in issue && typeof issue.discriminator === 'string') {
        const place = issue.path.at(-1) === issue.discriminator ? steps : [...steps, issue.discriminator];
        const options = discriminatorValues(schemaAt(schema, place.slice(0, -1), input), issue.discriminator);
        return [{ path: pathText(place), steps: place, message: choiceText(options, valueAt(input, place)) }];
      }
      // A union without a discriminator is described by the first problem with its first option.
      const inner = issue.errors[0]?.[0];
      return inner === undefined ? singleIssue(issue.message) : describeIssue(inner, steps, schema, input);
    }
    case 'invalid_key': {
      const inner = issue.issues[0];
      return singleIssue(inner === undefined ? issue.message : withFoundValue(inner.message, steps.at(-1)));
    }
    default:
      return singleIssue(issue.code === 'custom' ? issue.message : withFoundValue(issue.message, value));
  }
}

/** Maps the names that other tools use for fields and values to the names in n3x. */
const SYNONYMS = new Map([
  ...['nfs', 'cifs', 'smb', 'dir', 'xfs', 'btrfs', 'ext4'].map((word) => [word, 'directory'] as const),
  ...['cpu', 'cpus', 'cores'].map((word) => [word, 'vcpu'] as const),
  ...Object.entries({
    lvm: 'lvm-thin',
    zfspool: 'zfs',
    ceph: 'rbd',
    ram: 'memoryMib',
    mem: 'memoryMib',
    disks: 'volumes',
  }),
]);

/**
 * Returns the entry of `known` that the user probably meant by `word`, which may be another tool's term, a name without
 * its unit, or a typo.
 */
function suggestName(word: string, known: readonly string[]): string | undefined {
  const guesses = [SYNONYMS.get(word), `${word}Mib`, `${word}Seconds`];
  return known.find((one) => guesses.includes(one)) ?? nearest(word, known);
}

/** Appends the value that was found to the schema's own message. */
function withFoundValue(message: string, value: unknown): string {
  return `${message} (got ${valueText(value)})`;
}

function choiceText(options: readonly string[], value: unknown): string {
  const wanted = options.length === 1 ? `must be ${options[0]}` : `must be one of ${options.join(', ')}`;
  if (value === undefined) return `is missing: ${wanted}`;
  const near = typeof value === 'string' ? suggestName(value, options) : undefined;
  return `${wanted} (got ${valueText(value)}${near === undefined ? '' : `, did you mean "${near}"?`})`;
}

const EXCLUSIVE = { 'at least': 'more than', 'at most': 'less than' } as const;

/** Words a violated minimum or maximum, to follow "must". `valueType` is zod's name for the type of the value. */
function boundText(
  valueType: string,
  word: keyof typeof EXCLUSIVE,
  bound: number | bigint,
  inclusive: boolean,
  value: unknown,
): string {
  const limit = inclusive ? `${word} ${bound}` : `${EXCLUSIVE[word]} ${bound}`;
  if (valueType === 'string') return `have ${limit} characters (has ${typeof value === 'string' ? value.length : 0})`;
  if (valueType === 'array' || valueType === 'set')
    return `have ${limit} items (has ${Array.isArray(value) ? value.length : 0})`;
  // Numbers in a query string are still strings here.
  return `be ${limit} (got ${typeof value === 'string' ? value.slice(0, 60) : valueText(value)})`;
}

function kindText(expected: string): string {
  if (expected === 'int') return 'a whole number';
  if (expected === 'array') return 'a list';
  if (expected === 'record' || expected === 'object') return 'an object';
  return /^[aeiou]/.test(expected) ? `an ${expected}` : `a ${expected}`;
}

/** A value in at most 60 characters. Nested values are only named, since they may be deep. */
function valueText(value: unknown): string {
  if (value === undefined) return 'nothing';
  if (Array.isArray(value)) return `a list of ${value.length}`;
  if (typeof value === 'object' && value !== null) return 'an object';
  const text = typeof value === 'string' ? JSON.stringify(withoutSecrets(value)) : String(value);
  return text.length <= 60 ? text : `${text.slice(0, 57)}...`;
}

function pathText(steps: readonly (string | number)[]): string {
  let text = '';
  for (const step of steps) {
    if (typeof step === 'number') text += `[${step}]`;
    else
      text += `${text === '' ? '' : '.'}${/^[A-Za-z_][\w-]*$/.test(step) ? step : JSON.stringify(withoutSecrets(step))}`;
  }
  return text;
}

function valueAt(input: unknown, steps: readonly (string | number)[]): unknown {
  let value = input;
  for (const step of steps) {
    if (typeof value !== 'object' || value === null || !Object.hasOwn(value, step)) return undefined;
    value = Reflect.get(value, step);
  }
  return value;
}

/** Field names of the object at a place in the schema. */
function fieldsAt(schema: z.core.$ZodType, steps: readonly (string | number)[], input: unknown): string[] {
  const found = schemaAt(schema, steps, input);
  return found === undefined ? [] : Object.keys(shapeOf(found));
}

function shapeOf(schema: z.core.$ZodType): Readonly<Record<string, z.core.$ZodType>> {
  const { def } = schema._zod;
  return def.type === 'object' && 'shape' in def ? (def as z.core.$ZodObjectDef).shape : {};
}

/** Removes the wrappers of a schema: defaults, optionals and transforms. */
function unwrap(schema: z.core.$ZodType): z.core.$ZodType {
  let current = schema;
  for (let depth = 0; depth < 16; depth++) {
    const { def } = current._zod;
    if ('innerType' in def) current = (def as z.core.$ZodOptionalDef).innerType;
    else if (def.type === 'pipe') current = (def as z.core.$ZodPipeDef).in;
    else break;
  }
  return current;
}

/** The schema at a place. In a discriminated union it is the option that the input chose. */
function schemaAt(
  schema: z.core.$ZodType,
  steps: readonly (string | number)[],
  input: unknown,
): z.core.$ZodType | undefined {
  let current = unwrap(schema);
  for (let depth = 0; ; depth++) {
    const { def } = current._zod;
    const inputHere = valueAt(input, steps.slice(0, depth));
    if (def.type === 'union' && depth < steps.length + 1) {
      const chosen = chooseOption(def as z.core.$ZodUnionDef, inputHere);
      if (chosen === undefined) return depth === steps.length ? current : undefined;
      current = unwrap(chosen);
    }
    const step = steps[depth];
    if (step === undefined) return current;
    const next = childOf(current, step);
    if (next === undefined) return undefined;
    current = unwrap(next);
  }
}

function childOf(schema: z.core.$ZodType, step: string | number): z.core.$ZodType | undefined {
  const { def } = schema._zod;
  if (def.type === 'array') return (def as z.core.$ZodArrayDef).element;
  if (def.type === 'record') return (def as z.core.$ZodRecordDef).valueType;
  return shapeOf(schema)[String(step)];
}

/**
 * Returns the option of a discriminated union that the input selects. Without the discriminator, that is the option in
 * which it has a default.
 */
function chooseOption(def: z.core.$ZodUnionDef, input: unknown): z.core.$ZodType | undefined {
  const key = 'discriminator' in def ? (def as z.core.$ZodDiscriminatedUnionDef).discriminator : undefined;
  if (key === undefined) return undefined;
  const wanted = valueAt(input, [key]);
  if (wanted === undefined) return def.options.find((one) => shapeOf(unwrap(one))[key]?._zod.def.type === 'default');
  return def.options.find((option) => literals(shapeOf(unwrap(option))[key]).includes(String(wanted)));
}

function discriminatorValues(schema: z.core.$ZodType | undefined, key: string): string[] {
  if (schema === undefined || schema._zod.def.type !== 'union') return [];
  const { options } = schema._zod.def as z.core.$ZodUnionDef;
  return options.flatMap((option) => literals(shapeOf(unwrap(option))[key]));
}

/** The values that a literal schema accepts; empty for any other schema. */
function literals(schema: z.core.$ZodType | undefined): string[] {
  const def = schema && unwrap(schema)._zod.def;
  if (def?.type !== 'literal') return [];
  return (def as z.core.$ZodLiteralDef<string>).values.map(String);
}
