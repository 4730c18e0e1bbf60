/** The verbs that take a VM over and hand one back. */
import type { FoundVmView } from '@n3x/core/api/adoption-routes';
import type { VmChangeResponse } from '@n3x/core/api/schemas';
import type { Context } from '../../invocation/context.ts';
import { vmLine } from '../../output/vm-text.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';

/** Flags of `vm adopt`. */
export interface AdoptOptions {
  readonly all?: true;
  readonly host?: string;
  readonly failover?: 'stay' | 'restart';
}

/** Evaluating a flake takes its time. */
const ADOPT_TIMEOUT_MS = 120_000;

/** `vm adopt NAME|--all [--host HOST] [--failover MODE]`. */
export async function adopt(context: Context, [name]: readonly string[], options: AdoptOptions): Promise<void> {
  context.refuseStale();
  if ((name === undefined) === (options.all !== true)) {
    throw new UsageError('name a microVM, or adopt all with --all');
  }
  if (options.host === undefined && context.client.via === 'tls') {
    throw new UsageError('any host may answer a remote command: name the host with --host');
  }
  const host = options.host ?? (await context.call('getLocal')).name;
  const failover = options.failover === undefined ? {} : { failover: options.failover };
  const adoptOne = (vm: string): Promise<VmChangeResponse> =>
    context.call('adoptVm', {
      deadline: context.deadline(ADOPT_TIMEOUT_MS),
      params: { name: host },
      body: { vm, ...failover },
    });
  if (name !== undefined) {
    const answer = await adoptOne(name);
    const done = answer.changed ? `adopted on ${host}` : 'unchanged';
    return context.show(answer, { names: [name], text: () => vmLine(answer.vm, done) });
  }
  const found = await context.call('listFound', { params: { name: host } });
  const adopted: VmChangeResponse[] = [];
  // Another cluster may still want what it made: that is taken over by name only.
  const mayTake = ({ adoptable, leftBy }: FoundVmView): boolean => adoptable && leftBy === undefined;
  for (const vm of found.items) if (mayTake(vm)) adopted.push(await adoptOne(vm.name));
  const left = found.items.filter((vm) => !mayTake(vm));
  for (const { name: vm, reason, leftBy } of left) {
    context.note(`${vm}: not adopted: ${reason === '' ? `${leftBy} made it; adopt it by its name` : reason}`);
  }
  await context.show(
    { host, adopted, left },
    {
      names: adopted.map(({ vm }) => vm.name),
      text: () =>
        adopted.length === 0
          ? `host ${host}: nothing to adopt\n`
          : adopted.map(({ vm }) => vmLine(vm, `adopted on ${host}`)).join(''),
    },
  );
}

/** `vm release NAME`. */
export async function release(context: Context, [name = '']: readonly string[]): Promise<void> {
  context.refuseStale();
  const answer = await context.call('releaseVm', { params: { name } });
  await context.show(
    { name, ...answer },
    { names: [name], text: () => `vm ${name}: released; its process keeps running\n` },
  );
}
