/** `whoami` and `context ca`: print what the cluster reports about the caller and about its API endpoints. */
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import type { Context } from '../../invocation/context.ts';
import { endpointFields, grantsText } from '../../output/access-text.ts';
import { renderFields } from '../../output/table.ts';
import { formatTime } from '../../sdk/texts/age.ts';

export async function whoami(context: Context): Promise<void> {
  const me = await context.call('whoami');
  const { key, cluster } = me;
  const fields = renderFields([
    ['Principal', me.principal],
    ['Roles', grantsText(me.grants)],
    ['Key', key === null ? undefined : `${key.id} (${key.type}), valid until ${formatTime(key.expiresAtMs)}`],
    ['Cluster', `${cluster.name} (${cluster.id})`],
    ['Context', context.saved?.name],
    ['Project', context.project],
    ['Through', context.client.answeredBy],
    ['Web UI', cluster.pageUrl],
    ...endpointFields(cluster.endpoints),
  ]);
  await context.show(me, { names: [me.principal], text: () => fields });
}

/** `context ca`. The output is PEM, whatever `-o` says. */
export async function ca(context: Context): Promise<void> {
  const { endpoints } = (await context.call('whoami')).cluster;
  const certificates = endpoints.map((one) => one.certificates.trim()).filter(Boolean);
  if (certificates.length > 0) return context.write(`${certificates.join('\n')}\n`);
  const why =
    endpoints.length === 0
      ? 'no server has the remote API turned on: set api.listen in the configuration of one'
      : 'the hosts have certificates from a CA: use the file of that CA';
  throw new N3xError(ERROR_CODES.notFound, why);
}
