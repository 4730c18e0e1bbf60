/**
 * Opens the secrets of a restored cluster for its new host, and describes the secrets that are lost in a restore or a
 * recovery.
 */

import { assert } from '@n3x/core/base/assert';
import { N3xError } from '@n3x/core/base/errors';
import { canOpen } from '@n3x/core/machine/secret/readers';
import type { RescuedSecrets } from '@n3x/core/machine/secret/wraps';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { isCarriedName } from '@n3x/core/model/secret/carried';
import { isTargetSecret, NO_HOST_ID, readerOf, type Secret } from '@n3x/core/model/secret/secret';
import { readSmallText } from '../base/small-file.ts';
import { type AgeKey, newKey, type OpeningKey, parseKeys, unwrap, wrap } from '../secrets/cipher.ts';
import { readSealKeys, writeSealKeys } from '../secrets/seal-keys.ts';

function shownName({ name, keyOf }: Secret): string {
  if (isCarriedName(name)) return `the carried secrets of the VM with the uid ${name.slice(name.indexOf('.') + 1)}`;
  return isTargetSecret(name) ? `the keys of backup target ${keyOf}` : name;
}

function lostText(all: readonly Secret[]): string {
  // A secret of a target without `keyOf` can be made again.
  const lost = all.filter(({ name, keyOf }) => !isTargetSecret(name) || keyOf !== undefined);
  if (lost.length === 0) return '';
  // Whether the recovery key can open one of them: it has a wrap, an encrypted copy of its data key, for that reader.
  const opensWithRecoveryKey = lost.some(({ wraps }) => wraps.some((wrap) => readerOf(wrap) === NO_HOST_ID));
  const byKey = opensWithRecoveryKey ? 'you give the recovery key to "n3xctl secret unlock", or ' : '';
  return `Secrets that are lost, because this host cannot read them: ${lost.map(shownName).join(', ')}
  Their VMs do not start. They come back if ${byKey}a former server joins with its data. Otherwise set them again.\n`;
}

/** Lines about the secrets that a recovered host cannot read; empty if there are none. */
export function lostSecretsText(state: ClusterState, hostId: number): string {
  const host = state.host(hostId);
  return lostText([...state.table('secret').all()].filter((secret) => host === undefined || !canOpen(host, secret)));
}

async function readRecoveryKeys(file: string, secrets: readonly Secret[]): Promise<AgeKey[]> {
  if (file.startsWith('AGE-SECRET-KEY'))
    throw new N3xError('N3X_INVALID', '--recovery-key takes a file, not the key itself');
  const text = await readSmallText(file).catch((cause: unknown) => {
    throw new N3xError('N3X_INVALID', `cannot read ${file}`, { cause });
  });
  const keys = await parseKeys(text);
  const recipients = new Set(secrets.flatMap(({ wraps }) => wraps.map(({ recipient }) => recipient)));
  if (keys.some(({ recipient }) => recipients.has(recipient))) return keys;
  const message = `nothing was changed: ${file} has no key that opens a secret of this backup. Use the recovery key from the time of the backup, or leave --recovery-key out`;
  throw new N3xError('N3X_INVALID', message);
}

/** The secrets of a backup, opened for this host. */
export interface Rescue {
  /** This host's public seal key, and the data keys of the secrets, encrypted for it. */
  readonly rescued: RescuedSecrets;
  /** The names of the secrets that could not be opened. */
  readonly lost: readonly string[];
  /** The number of the projects' secrets that were opened. */
  readonly count: number;
  /** The summary for the user. */
  readonly text: string;
  /** Stores the host's seal key, if it is new. Nothing is written until this is called. */
  keep(): Promise<void>;
}

/**
 * Opens the secrets of a backup with the host's own keys, and with a target's keys or the file of the recovery key.
 * Undefined when the backup has no secrets. Throws `N3X_INVALID` for a wrong key.
 */
export async function rescueSecrets(
  state: ClusterState,
  dataDir: string,
  given: readonly OpeningKey[] | string | undefined,
): Promise<Rescue | undefined> {
  const secrets = [...state.table('secret').all()];
  if (secrets.length === 0) return undefined;
  const sealKeys = await readSealKeys(dataDir);
  const openingKeys = [
    sealKeys,
    typeof given === 'string' ? await readRecoveryKeys(given, secrets) : (given ?? []),
  ].flat();
  const ownKey = sealKeys[0] ?? (await newKey());
  const wrappedKeys = new Map<string, string>();
  for (const secret of secrets) {
    const dataKey = await unwrap(secret, openingKeys);
    if (dataKey === undefined) continue;
    const key = await wrap(dataKey, ownKey.recipient);
    assert(key !== undefined, "the host's own recipient is valid");
    wrappedKeys.set(secret.name, key);
  }
  const lost = secrets.filter(({ name }) => !wrappedKeys.has(name));
  const ofProjects = secrets.filter(({ name }) => !isTargetSecret(name));
  const count = ofProjects.filter(({ name }) => wrappedKeys.has(name)).length;
  return {
    count,
    rescued: { recipient: ownKey.recipient, keys: wrappedKeys },
    lost: lost.map(({ name }) => name),
    text: `Secrets: ${count} of ${ofProjects.length} are restored.\n${lostText(lost)}`,
    keep: async () => {
      if (sealKeys.length === 0) await writeSealKeys(dataDir, [ownKey]);
    },
  };
}
