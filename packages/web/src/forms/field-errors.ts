/** Shows an error in the terms of a form. Forms share their checks with n3xctl and the API, which name flags and paths. */
import { UsageError } from '@n3x/cli/sdk/errors/usage-error';
import { problemOf } from '../api/request.ts';
import type { Field, Values } from './form.ts';

/** The flag that an error begins with, and its unit. */
const SUBJECT = /^(?:--)?([a-z][\w-]*)(, in MiB)?: /;
/** A flag, or a quotation, in which a flag stays as it is. */
const FLAG = /"[^"]*"|`[^`]*`|(?<![\w-])--([a-z][a-z\d-]*)/g;
/** A later clause that names a flag outside of quotations. */
const ADVICE = /(?:[:;]|, or) (?:[^:;"`]* )?--[a-z][^;]*/g;

const plain = (name: string) => name.toLowerCase().replaceAll('-', '');

function fieldFor(flag: string, fields: readonly Field[]): Field | undefined {
  // A flag that edits or negates a setting belongs to the field of that setting.
  const names = [flag, flag.replace(/^(?:no|add|remove)-/, '')].map(plain);
  return fields.find((field) => names.includes(plain(field.flag ?? field.name)));
}

/** Several fields may make up one flag. This is the one whose text the error quotes. */
function quotedField(text: string, fields: readonly Field[], values: Values): Field | undefined {
  const quoted = fields.filter(({ name, type, options }) => {
    const value = type === undefined && options === undefined ? values[name] : undefined;
    return value !== undefined && (text.includes(`"${value}"`) || text.startsWith(`${value} `));
  });
  return quoted.length === 1 ? quoted[0] : undefined;
}

/** Replaces the flags that have a field by its label. */
function withLabels(text: string, fields: readonly Field[]): string {
  return text.replace(FLAG, (found, flag: string | undefined) => {
    const field = flag && fieldFor(flag, fields);
    return field ? `"${field.label}"` : found;
  });
}

function usageText({ message, hint }: UsageError, fields: readonly Field[], values: Values): string {
  const labelled = message.replace(SUBJECT, (found, flag: string, unit = '') => {
    const field = fieldFor(flag, fields) ?? quotedField(message.slice(found.length), fields, values);
    return field ? `${field.label}${unit}: ` : found.startsWith('--') ? '' : found;
  });
  // The remaining flags have no field, so the advice to use them is of no help here.
  return withLabels([labelled, hint ?? []].flat().join('; '), fields)
    .replace(ADVICE, '')
    .replace(FLAG, (found, flag: string | undefined) => flag?.replaceAll('-', ' ') ?? found);
}

/** The message of an error, with the labels of the fields that it is about. */
export function messageOf(error: unknown, fields: readonly Field[], values: Values): string {
  if (error instanceof UsageError) return usageText(error, fields, values);
  const { message, details } = problemOf(error);
  const issues: readonly { path: string; message: string }[] = Array.isArray(details?.issues) ? details.issues : [];
  const texts = issues.flatMap((issue) => {
    const field = issue.path
      .split('.')
      .flatMap((part) => fieldFor(part, fields) ?? [])
      .at(-1);
    return field ? `${field.label}: ${issue.message}` : [];
  });
  return withLabels(texts.length > 0 && texts.length === issues.length ? texts.join('; ') : message, fields);
}
