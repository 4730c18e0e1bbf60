/** Fields that several forms have. */

import { UsageError } from '@n3x/cli/sdk/errors/usage-error';
import { DEFAULT_PROJECT, vmNameIn } from '@n3x/cli/sdk/requests/project-name';
import { call, LOCAL } from '../api/client.ts';
import { session } from '../api/session.ts';
import { may } from '../live/caller.ts';
import { cluster } from '../live/cluster.ts';
import type { Field, Option, Values } from './form.ts';

/** The heading of the collapsed section with rarely needed fields. */
export const MORE = 'More settings';
/** The project in which earlier releases kept the passwords of backup targets. It is no place for VMs. */
const KEY_PROJECT = 'backup-keys';
const PASSWORD_MIN = 10;

/** The name of a new object. */
export const NAME: Field = { name: 'name', label: 'Name', required: true, short: true };

/** The flag `--quiesce`. */
export const QUIESCE: Field = {
  name: 'quiesce',
  label: 'Freeze the file systems first',
  type: 'check',
  initial: 'true',
  hint: 'It takes a moment, and includes all saved files. A guest without the QEMU guest agent is not frozen.',
};

/** The flag for that field: none, or `--no-quiesce`. */
export const quiesceFlag = (value: string | undefined): false | undefined => (value ? undefined : false);

/** Options whose texts are their values. */
export const optionsOf = (values: readonly string[]): Option[] => values.map((value) => [value, value]);

/** A field to choose a host. Returns false if the user sees no hosts. */
export function hostField(name: string, except?: string | null): Field | false {
  const hosts = (cluster.value.data?.hosts ?? []).map((host) => host.name).filter((one) => one !== except);
  return hosts.length > 0 && { name, label: 'Host', options: [['', 'The best one'], ...optionsOf(hosts)] };
}

/** The projects in which the user may do an action. */
export async function projectsFor(action: string): Promise<string[]> {
  const names = (await call('listProjects', { query: LOCAL })).items.map(({ name }) => name);
  const allowed = await Promise.all(names.map((project) => may(action, { project })));
  return names.filter((name, at) => allowed[at] && name !== KEY_PROJECT);
}

/**
 * The choice of the project for a new object. `field` is false unless there are several projects, `of` returns the
 * chosen project, and `named` returns the object's full name.
 */
export async function projectChoice(action: string) {
  const names = await projectsFor(action);
  const initial = names.find((name) => name === (session.project ?? DEFAULT_PROJECT)) ?? names[0] ?? DEFAULT_PROJECT;
  const field: Field | false = names.length > 1 && {
    name: 'project',
    label: 'Project',
    options: optionsOf(names),
    initial,
    short: true,
  };
  const of = ({ project = initial }: Values) => project;
  return { field, of, named: (values: Values, name = values.name ?? 'NAME') => vmNameIn(of(values), name) };
}

/** Two fields for a new password: the password and its repetition. */
export function passwordFields(label: string, hint: string, required: boolean): Field[] {
  return [
    { name: 'password', label, type: 'password', short: true, required, hint },
    {
      name: 'again',
      label: 'Repeat it',
      type: 'password',
      short: true,
      required,
      hint: `${PASSWORD_MIN} characters or more.`,
    },
  ];
}

/** Throws `UsageError` unless those two fields agree on a password that is long enough. */
export function checkPassword({ password, again }: Values): void {
  if (password !== undefined && password.length < PASSWORD_MIN)
    throw new UsageError(`the password needs at least ${PASSWORD_MIN} characters`);
  if (password !== again) throw new UsageError('the two passwords differ: type the same one twice');
}
