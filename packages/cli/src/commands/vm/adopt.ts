/** `vm adopt` takes over microVMs that the cluster does not manage. */

import type { FoundVmView } from '@n3x/core/api/adoption-routes';
import type { VmChangeResponse } from '@n3x/core/api/schemas';
import { type ErrorCode, N3xError } from '@n3x/core/base/errors';
import { parseAttribute } from '@n3x/core/model/vm/flake-attribute';
import { isInStore } from '@n3x/core/model/vm/flake-refs';
import type { Context } from '../../invocation/context.ts';
import { ExitWith, exitCodeOf } from '../../output/exit-codes.ts';
import { vmLine } from '../../output/vm-text.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { parseFlake } from '../../sdk/requests/flake-reference.ts';
import { printable } from '../../sdk/texts/printable.ts';

export interface AdoptOptions {
  readonly all?: true;
  readonly host?: string;
  readonly flake?: string;
  readonly failover?: 'stay' | 'off' | 'restart';
}

/** The fields of a request that `--flake` sets. */
function flakeFields(context: Context, text: string | undefined): { flake?: string; attribute?: string } {
  if (text === undefined) return {};
  const { ref, attribute } = parseFlake('--flake', text, context.pathBase);
  return { flake: ref, ...(attribute && { attribute: attribute.replace(/^nixosConfigurations\./, '') }) };
}

/**
 * Whether a host has a microVM of this name that n3x does not manage. Leftovers without a runner (`remains`) do not
 * count. Undefined if the host cannot tell.
 */
async function hasMicrovm(context: Context, host: string, name: string): Promise<boolean | undefined> {
  try {
    const { items } = await context.call('listFound', { params: { name: host } });
    return items.some((vm) => vm.name === name && vm.kind !== 'remains');
  } catch (error) {
    if (error instanceof N3xError && ['N3X_UNREACHABLE', 'N3X_DRIVER', 'N3X_FORBIDDEN'].includes(error.code))
      return undefined;
    throw error;
  }
}

/**
 * Chooses the host when `--host` is not given. In order of preference:
 * - the host that `--flake` names after the `#`, unless it lacks the microVM
 * - the host that answers this command, unless it lacks the microVM
 * - the only host that has the microVM
 */
async function findHost(context: Context, name: string | undefined, attribute: string | undefined): Promise<string> {
  const listHosts = async () => (await context.call('listHosts')).items;
  if (attribute !== undefined && attribute !== name) {
    const { configuration } = parseAttribute(attribute);
    const isHost = (await listHosts()).some((host) => host.name === configuration);
    if (isHost && (name === undefined || (await hasMicrovm(context, configuration, name)) !== false))
      return configuration;
  }
  const local = context.client.via === 'tls' ? undefined : (await context.call('getLocal')).name;
  if (local !== undefined && (name === undefined || (await hasMicrovm(context, local, name)) !== false)) return local;
  if (name === undefined) throw new UsageError('any host may answer a remote command: name the host with --host');
  const hostsWithMicrovm: string[] = [];
  for (const host of await listHosts()) {
    if (host.reachable && (await hasMicrovm(context, host.name, name))) hostsWithMicrovm.push(host.name);
  }
  if (hostsWithMicrovm.length > 1)
    throw new UsageError(`${hostsWithMicrovm.join(' and ')} each have a microVM ${name}: choose one with --host`);
  return hostsWithMicrovm[0] ?? (await hostOfAdopted(context, name));
}

/**
 * Returns the host of a VM that is already adopted, so that the command can be repeated. Throws `N3X_NOT_FOUND` if
 * there is none.
 */
async function hostOfAdopted(context: Context, name: string): Promise<string> {
  const { items } = await context.call('listVms');
  const host = items.find((vm) => vm.name === name)?.hostName;
  if (host) return host;
  const message = `there is no microVM ${name} on any host that answers: \`n3xctl host orphans HOST\` lists those of a host`;
  throw new N3xError('N3X_NOT_FOUND', message, { details: { name } });
}

/** `vm adopt NAME|--all [--flake REF] [--host HOST] [--failover MODE]`. */
export async function adopt(context: Context, [name]: readonly string[], options: AdoptOptions): Promise<void> {
  context.refuseStale();
  // Exactly one of a name and `--all` is required.
  if ((name === undefined) === (options.all !== true)) {
    throw new UsageError('name a microVM, or adopt all with --all');
  }
  const flakeSource = flakeFields(context, options.flake);
  const host = options.host ?? (await findHost(context, name, flakeSource.attribute));
  if (name === undefined && (flakeSource.attribute ?? host) !== host) {
    throw new UsageError(
      `with --all, --flake can name only the host after the #: write #${host}, or adopt each microVM by its name`,
    );
  }
  const failover = options.failover === undefined ? {} : { failover: options.failover };
  const adoptOne = async (vm: string, source = flakeSource): Promise<VmChangeResponse> => {
    const answer = await context.call('adoptVm', { params: { name: host }, body: { vm, ...source, ...failover } });
    context.showNotes(answer);
    return answer;
  };
  if (name !== undefined) {
    const answer = await adoptOne(name);
    const done = answer.changed ? `adopted on ${host}` : 'unchanged';
    return context.show(answer, { names: [name], text: () => vmLine(answer.vm, done) });
  }
  await adoptAll(context, host, flakeSource, adoptOne);
}

type FlakeFields = ReturnType<typeof flakeFields>;
type AdoptOne = (vm: string, source: FlakeFields) => Promise<VmChangeResponse>;

/** Errors that concern one microVM. After any other, the next one would fail too. */
const OF_ONE_MICROVM: readonly ErrorCode[] = [
  'N3X_DRIVER',
  'N3X_REFUSED',
  'N3X_CONFLICT',
  'N3X_NOT_FOUND',
  'N3X_INVALID',
];

/**
 * Adopts one microVM of `--all`. Its own record of its flake wins over `--flake`, unless it is missing or only a path in
 * the Nix store. That path is still used for a microVM that `--flake` lacks, such as one of `microvm -c`.
 */
async function adoptFound({ name, flake }: FoundVmView, given: FlakeFields, adoptOne: AdoptOne) {
  if (given.flake === undefined || (flake !== null && !isInStore(flake))) return await adoptOne(name, {});
  try {
    return await adoptOne(name, given);
  } catch (error) {
    const isLacking = error instanceof N3xError && error.details?.['reason'] === 'AttributeMissing';
    if (flake === null || !isLacking) throw error;
    return await adoptOne(name, {});
  }
}

/** Adopts the microVMs of a host, and names each at once. One that fails does not keep the others out. */
async function adoptAll(context: Context, host: string, given: FlakeFields, adoptOne: AdoptOne): Promise<void> {
  const found = await context.call('listFound', { params: { name: host } });
  // `--all` skips microVMs that n3x made for another cluster or host (`leftBy`), which may still need them. They must
  // be adopted by name. With `--flake`, it also tries the `foreign` microVMs that are not adoptable on their own.
  const mayAdopt = ({ adoptable, kind, leftBy }: FoundVmView): boolean =>
    (adoptable || (kind === 'foreign' && given.flake !== undefined)) && leftBy === undefined;
  const adopted: VmChangeResponse[] = [];
  const failed: { name: string; error: N3xError }[] = [];
  for (const vm of found.items.filter(mayAdopt)) {
    try {
      const answer = await adoptFound(vm, given, adoptOne);
      adopted.push(answer);
      const text = () => vmLine(answer.vm, `adopted on ${host}`);
      if (!context.structured) await context.show(answer, { names: [answer.vm.name], text });
    } catch (error) {
      if (!(error instanceof N3xError) || !OF_ONE_MICROVM.includes(error.code)) throw error;
      failed.push({ name: vm.name, error });
      context.note(`${vm.name}: not adopted: ${printable(error.message)}`);
    }
  }
  const left = found.items.filter((vm) => !mayAdopt(vm));
  for (const { name: vm, reason, leftBy } of left) {
    context.note(`${vm}: not adopted: ${reason === '' ? `${leftBy} made it; adopt it by its name` : reason}`);
  }
  const text = () => (adopted.length + failed.length === 0 ? `host ${host}: nothing to adopt\n` : '');
  const failures = failed.map(({ name, error }) => ({ name, error: error.toBody() }));
  await context.show({ host, adopted, left, ...(failed.length > 0 && { failed: failures }) }, { names: [], text });
  if (failed[0] !== undefined) throw new ExitWith(exitCodeOf(failed[0].error));
}
