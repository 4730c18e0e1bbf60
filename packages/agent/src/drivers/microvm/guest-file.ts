/**
 * Reads and writes `guest.json`, in the state directory of a VM with a user's flake. It has the guest's settings that
 * this flake chooses. They are not in `n3x.json`, because earlier versions of n3x must be able to read that.
 */
import { parseJson } from '@n3x/core/base/json';
import { type EvaluatedGuest, evaluatedGuestSchema } from '@n3x/core/model/vm/revision';
import { discard } from '../../base/guarded-files.ts';
import type { Layout } from './layout.ts';

/** Name of the file. */
export const GUEST_FILE = 'guest.json';

/** Records what the VM's present build says about its guest. */
export async function writeGuest(layout: Layout, name: string, guest: EvaluatedGuest | undefined): Promise<void> {
  if (guest === undefined) await discard(layout.path(name, GUEST_FILE));
  else await layout.writeFile(name, GUEST_FILE, `${JSON.stringify(guest)}\n`);
}

/**
 * Reads the record of {@link writeGuest}. Undefined when there is none, or a later n3xd has written it in another
 * format.
 */
export async function readGuest(layout: Layout, name: string): Promise<EvaluatedGuest | undefined> {
  const text = await layout.readFile(name, GUEST_FILE);
  return text === undefined ? undefined : evaluatedGuestSchema.safeParse(parseJson(text)).data;
}
