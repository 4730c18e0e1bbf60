/** `host delete`: removes a lost host from the cluster, after a warning about the data that is lost with it. */
import { ERROR_CODES } from '@n3x/core/base/errors';
import { firstFew } from '@n3x/core/base/first-few';
import { contactSinceMs } from '@n3x/core/model/host/missed';
import { agree } from '../../invocation/consent.ts';
import type { Context } from '../../invocation/context.ts';
import { CommandFailure } from '../../output/error-report.ts';
import { exposedLine } from '../../output/secret-text.ts';
import { formatAge } from '../../sdk/texts/age.ts';
import { waitUntilGone } from '../../wait/gone-wait.ts';
import { removeCompromised } from './compromised.ts';

/** Maximum number of VMs named in one warning. */
const SHOWN_VMS = 8;

/** `host delete NAME [--force] [--compromised] [--yes]`. */
export async function remove(
  context: Context,
  [name = '']: readonly string[],
  options: { readonly force?: true; readonly compromised?: true; readonly yes?: true; readonly wait?: boolean },
): Promise<void> {
  context.refuseStale();
  if (options.compromised === true) {
    await removeCompromised(context, name, options.yes === true);
    return options.wait ? await waitUntilGone(context, 'host', name) : undefined;
  }
  const force = options.force === true;
  if (options.yes !== true) await agree(context, await removalWarning(context, name, force), name, false);
  const answer = await context.call('removeHost', { params: { name }, query: force ? { force: 'true' } : {} });
  context.showNotes(answer);
  if (options.wait) await waitUntilGone(context, 'host', name);
  const lost = answer.vms === 0 ? '' : `, and ${answer.vms} VM${answer.vms === 1 ? '' : 's'} lost with it`;
  const text = () => `host ${name}: removed${lost}\n${exposedLine(answer.exposedSecrets)}`;
  await context.show({ name, ...answer }, { names: [name], text });
}

/**
 * Builds the warning about what the removal loses, from the cluster's records. It throws before the user is asked if
 * the cluster would refuse the removal.
 */
async function removalWarning(context: Context, name: string, force: boolean): Promise<string> {
  const query = { consistency: 'linearizable' } as const;
  const host = await context.call('getHost', { params: { name }, query });
  // The membership `lost` means that the cluster was recovered or restored without this host.
  if (host.reachable && host.membership !== 'lost' && !force) {
    throw new CommandFailure(ERROR_CODES.refused, `host ${name} is up, and "host delete" is for lost hosts`, {
      hint: `n3xctl cluster leave ${name}, or --force to remove it anyway`,
    });
  }
  const { items } = await context.call('listVms', { query });
  const vms = items.filter((vm) => vm.hostName === name).map((vm) => vm.name);
  const reachability = host.reachable
    ? 'It is up'
    : `It has been unreachable for ${formatAge(contactSinceMs(host), Date.now())}`;
  const vmsText =
    vms.length === 0 ? 'It has no VMs.' : `Its VMs and their disks are lost with it: ${firstFew(vms, SHOWN_VMS)}.`;
  const powerOffAdvice = 'Make sure that the machine is off: otherwise its VMs keep running there, unmanaged.';
  const first = `This removes host ${name} permanently. ${reachability}. ${vmsText}${vms.length === 0 ? '' : ` ${powerOffAdvice}`}`;
  const replicated = items.filter((vm) => vm.hostName === name && vm.replication !== undefined);
  return [
    first,
    ...sentenceWithNames(
      'These VMs are replicated, and "n3xctl vm failover" continues them',
      replicated.map((vm) => vm.name),
    ),
    ...sentenceWithNames(
      'These VMs lose the replica on it',
      host.replicas?.map(({ vm }) => vm),
    ),
    ...sentenceWithNames(
      'These replaced volumes are lost',
      host.replaced?.map(({ uid, vm }) => `${uid} of ${vm}`),
    ),
  ].join(' ');
}

/** A sentence with the first few names; none without names. */
function sentenceWithNames(start: string, names: readonly string[] = []): string[] {
  return names.length === 0 ? [] : [`${start}: ${firstFew(names, SHOWN_VMS)}.`];
}
