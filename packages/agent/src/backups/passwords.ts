/** Adds and removes the passwords of a restic repository. Both can be repeated. */
import { N3xError } from '@n3x/core/base/errors';
import { parseJson } from '@n3x/core/base/json';
import { z } from 'zod';
import type { Restic } from './restic.ts';
import { hasProblem } from './restic-error.ts';

/** restic tries at most this many of a repository's passwords. */
const PASSWORDS_MAX = 20;
/** No password is added to this many. One more than restic tries could hide any of them, and two hosts may add at once. */
const FULL_AT = PASSWORDS_MAX - 1;

const listSchema = z.array(z.object({ id: z.string().regex(/^[0-9a-f]{8,64}$/), current: z.boolean() }));

/** Opens the repository with the given password. */
export type Opener = (password: Buffer) => Restic;

/** The number of the repository's passwords, and the id of the one of `restic`. */
async function listPasswords(restic: Restic): Promise<{ count: number; id: string }> {
  const { stdout } = await restic.run(['key', 'list', '--json', '--no-lock'], { isImpatient: true });
  const all = listSchema.safeParse(parseJson(stdout)).data ?? [];
  const id = all.find(({ current }) => current)?.id;
  if (id === undefined) throw new N3xError('N3X_DRIVER', `restic does not list the keys of ${restic.target.name}`);
  return { count: all.length, id };
}

/** The id under which the repository has the password of `restic`. Undefined if that does not open it. */
export async function passwordId(restic: Restic): Promise<string | undefined> {
  try {
    return (await listPasswords(restic)).id;
  } catch (error) {
    if (hasProblem(error, 'key')) return undefined;
    throw error;
  }
}

/** Adds a password unless the repository has it, and makes sure that it opens the repository. */
export async function addPassword(restic: Restic, open: Opener, password: Buffer): Promise<void> {
  const { host, target } = restic;
  if ((await passwordId(open(password))) !== undefined) return;
  const { count } = await listPasswords(restic);
  if (count >= FULL_AT) {
    const message = `the repository of backup target ${target.name} has ${count} passwords, and restic tries only ${PASSWORDS_MAX}: remove unused ones with \`restic key list\` and \`restic key remove\``;
    throw new N3xError('N3X_REFUSED', message);
  }
  const file = await host.keyFiles?.fileWith(password);
  if (file === undefined)
    throw new N3xError('N3X_REFUSED', `host ${host.name} cannot change the keys of ${target.name}`);
  await restic.run(['key', 'add', '--new-password-file', file], { isImpatient: true });
  await open(password).open();
}

/** Removes a password, also if the repository has it several times. restic never removes the password of `restic`. */
export async function removePassword(restic: Restic, open: Opener, password: Buffer): Promise<void> {
  const removed = new Set<string>();
  while (removed.size < PASSWORDS_MAX) {
    const id = await passwordId(open(password));
    if (id === undefined) return;
    if (removed.has(id)) break;
    await restic.run(['key', 'remove', id], { isImpatient: true });
    removed.add(id);
  }
  const message = `backup target ${restic.target.name} still has a former key: allow n3x to delete there, or run \`restic key remove\` on its server`;
  throw new N3xError('N3X_DRIVER', message);
}
