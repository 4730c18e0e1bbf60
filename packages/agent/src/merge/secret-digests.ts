/** Lets two clusters find out whether their secrets of one name have the same value. */
import { createHmac } from 'node:crypto';
import { N3xError } from '@n3x/core/base/errors';
import type { Belongings, MergeCommand } from '@n3x/core/machine/merge/commands';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { isOfProject, type Secret } from '@n3x/core/model/secret/secret';
import type { MergeRequest } from '../transport/merge-messages.ts';

/** Returns the value of a secret. Rejects with `N3X_REFUSED` if this host cannot read it. */
export type OpenSecret = (secret: Secret) => Promise<Uint8Array>;

async function digestOf(secret: Secret, tokenSecret: string, open: OpenSecret): Promise<string> {
  return createHmac('sha256', tokenSecret)
    .update(`${secret.name}\0`)
    .update(await open(secret))
    .digest('hex');
}

/** The digests of the secrets that a host brings. One that it cannot read has none, and so equals no other. */
export async function digestsOf({ objects }: Belongings, tokenSecret: string, open: OpenSecret) {
  const digests: MergeRequest['digests'] = [];
  for (const secret of objects) {
    if (secret.kind !== 'secret' || !isOfProject(secret.name)) continue;
    try {
      const { name, valueIndex } = secret;
      digests.push({ name, valueIndex, digest: await digestOf(secret, tokenSecret, open) });
    } catch (error) {
      if (!(error instanceof N3xError && error.code === 'N3X_REFUSED')) throw error;
    }
  }
  return digests;
}

/** The secrets of a cluster whose values the joining host has too. */
export async function sameSecrets(state: ClusterState, request: MergeRequest, open: OpenSecret) {
  const same: MergeCommand<'hostMerge'>['sameSecrets'] = [];
  for (const brought of request.belongings.objects) {
    if (brought.kind !== 'secret') continue;
    const { name } = brought;
    const present = state.table('secret').get(name);
    const given = request.digests.find((one) => one.name === name && one.valueIndex === brought.valueIndex);
    if (present !== undefined && given?.digest === (await digestOf(present, request.secret, open)))
      same.push({ name, valueIndex: present.valueIndex });
  }
  return same;
}
