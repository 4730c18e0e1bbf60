/** What an audit line says. n3xctl and the web UI show these facts, and the search looks in them. */
import { firstFew } from '../../base/first-few.ts';
import { fieldWord } from '../pending/pending.ts';
import type { RequestLine } from './audit.ts';
import { operationOf } from './audit-operations.ts';

/** Maximum number of steps or settings in the details. */
const LISTED_MAX = 6;
/** The prefixes of the `fields` that hold a value, as in `to:web`. Other fields with a colon are steps of an apply. */
const VALUES = ['to', 'from', 'snapshot'];

/** What was asked for, such as `vm.create` or `host.undrain`. */
export function deedOf(line: RequestLine): string | undefined {
  return operationOf(line) ?? line.action ?? (line.type === 'change' ? line.command : undefined);
}

/** The details in the `fields` of a change. The other fields only name the parts of its command. */
function fieldDetails(fields: readonly string[]): Record<string, string | undefined> {
  const pairs = fields.filter((field) => field.includes(':')).map((field) => field.split(':'));
  const steps = pairs.filter(([name = '']) => !VALUES.includes(name)).map((pair) => pair.join(':'));
  const settings = fields.flatMap((field) => /^(?:spec|settings)\.(.+)/.exec(field)?.[1] ?? []).map(fieldWord);
  return {
    ...Object.fromEntries(pairs.filter(([name = '']) => VALUES.includes(name))),
    steps: firstFew(steps, LISTED_MAX) || undefined,
    settings: firstFew(settings, LISTED_MAX) || undefined,
  };
}

/** The details of a line beside its object, each as a name and a value. */
export function detailsOf(line: RequestLine): [name: string, value: string][] {
  const { code, project, ip, commit } = line;
  const { about, grant, newKey, fields = [] } = line.type === 'change' ? line : {};
  const details = {
    code,
    ...(about && { [about.kind]: about.name, of: about.of }),
    ...fieldDetails(fields),
    role: grant?.role,
    ...(grant && grant.project === undefined ? { scope: 'cluster' } : { project: grant?.project ?? project }),
    newKey,
    ip,
    commit,
  };
  return Object.entries(details).flatMap(([name, value]) => (value === undefined ? [] : [[name, value]]));
}

/** All that a search finds in a line. */
export function searchedText(line: RequestLine): string {
  const { principal, user, key, action, object, outcome, host } = line;
  const values = detailsOf(line).map(([, value]) => value);
  // The details list only the first steps of an apply.
  const steps = line.type === 'change' ? line.fields?.filter((field) => field.includes(':')) : [];
  return [principal, user, key, deedOf(line), action, object, outcome, host, values, steps].flat().join(' ');
}
