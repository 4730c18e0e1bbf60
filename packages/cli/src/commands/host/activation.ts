/** Describes how the running configuration of this host came to run. */
import { createHash, randomUUID } from 'node:crypto';
import { glob, lstat, realpath } from 'node:fs/promises';
import type { Activation } from '@n3x/core/model/deploy/deploy';

/** The links of all generations, and those that name the default of each profile. */
const PROFILE_LINKS = 'nix/var/nix/profiles/{system,system-*-link,system-profiles/*}';

/** When the running system last became a generation or a default. Undefined if it is neither, as after a netboot. */
export async function chosenAtMs(root = '/'): Promise<number | undefined> {
  const target = (path: string) => realpath(`${root}/${path}`).catch(() => undefined);
  const running = await target('run/current-system');
  const times: number[] = [];
  for await (const link of glob(PROFILE_LINKS, { cwd: root })) {
    if (running !== undefined && (await target(link)) === running) times.push((await lstat(`${root}/${link}`)).mtimeMs);
  }
  return times.length === 0 ? undefined : Math.floor(Math.max(...times));
}

/** `text` is what the configuration declares. */
export async function activationOf(text: string, isAtBoot: boolean): Promise<Activation> {
  const askedAtMs = isAtBoot ? await chosenAtMs() : Date.now();
  return {
    id: randomUUID(),
    digest: createHash('sha256').update(text).digest('hex').slice(0, 32),
    cause: isAtBoot ? 'boot' : 'switch',
    ...(askedAtMs !== undefined && { askedAtMs }),
  };
}
