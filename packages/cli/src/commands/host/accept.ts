/**
 * `host accept` lets a machine that has booted from the network be installed as a host. `host reject` withdraws that.
 */

import { acceptRequestSchema } from '@n3x/core/api/netboot-routes';
import { N3xError } from '@n3x/core/base/errors';
import { diskText } from '@n3x/core/model/host/hardware-text';
import type { HostRole } from '@n3x/core/model/host/host';
import { nameSchema } from '@n3x/core/model/names';
import type { Context } from '../../invocation/context.ts';
import { CommandFailure } from '../../output/error-report.ts';
import type { Deadline } from '../../sdk/client/deadline.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { parseHostsFlake } from '../../sdk/requests/rollout-request.ts';
import { installText } from '../../sdk/texts/install-text.ts';
import { pollWithProgress } from '../../wait/poll.ts';
import { SYSTEM_BUILD_MS } from './discover.ts';

interface Flags {
  readonly name: string;
  readonly class?: string;
  readonly flake?: string;
  readonly role?: HostRole;
  /** `DISK=SERIAL`: the serial number for each disk of the layout that the install wipes. */
  readonly wipe?: readonly string[];
  /** `PATH=SECRET` for each secret that the new host gets as a file. */
  readonly file?: readonly string[];
  readonly dryRun?: true;
  readonly wait: boolean;
}

/** Parses the `KEY=VALUE` arguments of a repeatable flag. `form` describes them in an error. */
function parsePairs(flag: string, form: string, texts: readonly string[] = []): Record<string, string> {
  const found = new Map<string, string>();
  for (const text of texts) {
    const [, key, value] = /^([^=]+)=(.+)$/.exec(text) ?? [];
    if (key === undefined || value === undefined) throw new UsageError(`${flag} ${text}: write ${form}`);
    if (found.has(key)) throw new UsageError(`${flag} names ${key} twice`);
    found.set(key, value);
  }
  return Object.fromEntries(found);
}

/** Waits until the accepted machine is installed, has joined, and has the cluster's state. */
async function untilMember(context: Context, name: string, peerId: string, deadline: Deadline): Promise<void> {
  let stepText = 'is accepted';
  const options = { deadline, signal: context.terminal.interrupted };
  const waitStatus = () => ({ what: `${name} (${stepText})`, show: 'n3xctl host list --discovered' });
  await pollWithProgress(context, deadline, waitStatus, async () => {
    const install = (await context.call('getDiscovery', options)).installs.find((one) => one.peerId === peerId);
    stepText = install === undefined ? 'joins' : installText(install);
    if (install?.step === 'failed')
      throw new CommandFailure('N3X_DRIVER', `the install of ${name} has ${stepText}`, {
        hint: 'fix that, and accept the machine again',
      });
    if (install !== undefined) return undefined;
    const host = (await context.call('listHosts', options)).items.find((one) => one.peerId === peerId);
    if (host === undefined)
      throw new CommandFailure('N3X_CONFLICT', `somebody has rejected or replaced the install of ${name}`);
    if (host.membership === 'joining') return undefined;
    // The object in this query is arbitrary. The host reports `done` for any name, once it has the cluster's state.
    const progressRequest = context.call('getHostProgress', {
      ...options,
      params: { name },
      query: { kind: 'network', object: name },
    });
    const progress = await progressRequest.catch((error: unknown) => {
      if (!(error instanceof N3xError) || error.code !== 'N3X_NOT_INITIALISED') throw error;
    });
    return progress?.state === 'done' ? host : undefined;
  });
}

/** `host accept CODE`. */
export async function accept(context: Context, [code = '']: readonly string[], flags: Flags): Promise<void> {
  context.refuseStale();
  const { data, error } = acceptRequestSchema.extend({ name: nameSchema }).safeParse({
    machine: code,
    name: flags.name,
    class: flags.class,
    role: flags.role,
    flake: flags.flake === undefined ? undefined : parseHostsFlake('--flake', flags.flake, context.pathBase),
    wipe: parsePairs('--wipe', 'DISK=SERIAL, like main=S4EWNX0R1', flags.wipe),
    files: parsePairs('--file', 'PATH=SECRET', flags.file),
  });
  if (data === undefined) {
    const [issue] = error.issues;
    const message = issue?.code === 'invalid_key' ? issue.issues[0]?.message : issue?.message;
    throw new UsageError(`--${issue?.path.join(' ').replace(/^files/, 'file')}: ${message}`);
  }
  const { name, ...body } = data;
  const deadline = context.deadline(SYSTEM_BUILD_MS);
  const { dryRun } = flags;
  const answer = await context.call('acceptMachine', { params: { name }, body, dryRun });
  const { machine } = answer;
  const wiped = machine.disks.filter(({ serial }) => Object.values(body.wipe).includes(serial)).map(diskText);
  const plan = `${machine.code} ${dryRun ? 'would be' : 'is'} accepted as ${name}, to wipe ${wiped.join(' and ') || 'no disk'}`;
  const waits = flags.wait && !dryRun;
  if (waits) {
    context.tell(plan);
    await untilMember(context, name, machine.peerId, deadline);
  }
  await context.show(
    { name, ...answer },
    { names: [name], text: () => (waits ? `host ${name}: joined\n` : `${plan}\n`) },
  );
  if (!waits && !dryRun) context.tell('follow it with "n3xctl host list --discovered"');
}

/** `host reject NAME`. */
export async function reject(context: Context, [name = '']: readonly string[]): Promise<void> {
  context.refuseStale();
  if (!nameSchema.safeParse(name).success)
    throw new UsageError(`"${name}" is not a host name: give the --name that you used with "n3xctl host accept"`);
  const answer = await context.call('rejectMachine', { params: { name } });
  const disks = answer.hasWritten
    ? 'Its installer had begun to write, so its named disks may be changed'
    : 'No disk was touched';
  await context.show({ name, ...answer }, { names: [name], text: () => `${name} will not join. ${disks}\n` });
}
