/**
 * `host discover`: offers the installer to unknown machines that boot from the network, or starts it on one machine
 * over ssh.
 */

import type { Discovery } from '@n3x/core/api/netboot-routes';
import { DISCOVERY_MS_MAX, type ImageHolder } from '@n3x/core/model/netboot/boot-image';
import { agree } from '../../invocation/consent.ts';
import type { Context } from '../../invocation/context.ts';
import { CommandFailure } from '../../output/error-report.ts';
import type { Deadline } from '../../sdk/client/deadline.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { parseDuration } from '../../sdk/requests/duration.ts';
import { parseHostsFlake } from '../../sdk/requests/rollout-request.ts';
import { pollWithProgress } from '../../wait/poll.ts';
import { bootIntoInstaller, sshTarget } from './kexec.ts';

/** Default time limit in ms. A host downloads and builds a whole system. */
export const SYSTEM_BUILD_MS = 3_600_000;

interface Flags {
  readonly flake?: string;
  /** The name of the installer's NixOS configuration. */
  readonly installer: string;
  /** How long to offer the installer, as a duration. */
  readonly for: string;
  readonly stop?: true;
  readonly yes?: true;
  readonly wait: boolean;
}

/**
 * Waits until each reachable boot server has built the installer or has failed. Returns one that serves it, and all
 * boot servers. Throws if none serves it.
 */
function waitUntilServed(
  context: Context,
  name: string,
  deadline: Deadline,
): Promise<[ImageHolder, Discovery['servers']]> {
  const waitStatus = () => ({ what: `the boot servers to build ${name}`, show: 'n3xctl host list --discovered' });
  return pollWithProgress(context, deadline, waitStatus, async () => {
    const { installers, servers } = await context.call('getDiscovery', {
      deadline,
      signal: context.terminal.interrupted,
    });
    const image = installers.find((one) => one.name === name);
    if (image?.isOpen !== true) throw new CommandFailure('N3X_CONFLICT', 'the discovery has ended meanwhile');
    // A holder is a boot server's report about the installer. It gets a `url` once it is served, or else a `problem`.
    const reachableServers = servers
      .filter(({ reachable }) => reachable)
      .map((one) => ({ ...one, holder: image.holders.find(({ hostId }) => hostId === one.id) }));
    if (
      reachableServers.length === 0 ||
      reachableServers.some(({ holder }) => (holder?.url ?? holder?.problem) === undefined)
    )
      return undefined;
    const problems = reachableServers.flatMap((one) =>
      one.holder?.problem ? `${one.name} cannot serve ${name}: ${one.holder.problem}` : [],
    );
    const holder = reachableServers.find((one) => one.holder?.url)?.holder;
    if (holder === undefined)
      throw new CommandFailure('N3X_DRIVER', problems[0] ?? '', { hint: 'fix that, and run this again' });
    context.warn(problems);
    return [holder, servers];
  });
}

/** `host discover [ssh://MACHINE]`. */
export async function discover(context: Context, [url]: readonly (string | undefined)[], flags: Flags): Promise<void> {
  context.refuseStale();
  if (flags.stop) {
    if (url !== undefined || flags.flake !== undefined) throw new UsageError('--stop takes no machine and no flake');
    return await context.show(await context.call('stopDiscovery'), {
      names: [],
      text: () => 'unknown machines get no installer\n',
    });
  }
  const forMs = parseDuration('--for', flags.for);
  const target = url === undefined ? undefined : sshTarget(url);
  if (forMs < 1_000 || forMs > DISCOVERY_MS_MAX) throw new UsageError('--for takes 1s to 7d');
  const flake = flags.flake === undefined ? undefined : parseHostsFlake('--flake', flags.flake, context.pathBase);
  if (target !== undefined) {
    // Check that the cluster answers before asking the user to shut the machine down.
    await context.call('getDiscovery');
    const warning = `This shuts down all that runs on ${target.host}, and starts the installer in its memory. Its disks stay as they are.`;
    await agree(context, warning, target.host, flags.yes === true);
  }
  const deadline = context.deadline(SYSTEM_BUILD_MS);
  const { installer } = flags;
  const answer = await context.call('startDiscovery', { body: { flake, installer, forMs } });
  const served = flags.wait || target ? await waitUntilServed(context, installer, deadline) : undefined;
  if (target !== undefined && served !== undefined) await bootIntoInstaller(context, target, ...served);
  const line = target
    ? `${target.host} starts the installer`
    : `unknown machines get the installer for ${flags.for}${served ? '' : ', once it is built'}`;
  await context.show(answer, { names: [], text: () => `${line}\n` });
  context.tell('they appear in "n3xctl host list --discovered"');
}
