/** `apply --wait`: follows all VMs and sets of a plan, also the unchanged ones, so that a second try waits too. */
import type { Planned, PlanView } from '@n3x/core/api/collection-routes';
import type { VmView } from '@n3x/core/api/schemas';
import type { SetView } from '@n3x/core/api/set-routes';
import { ERROR_CODES } from '@n3x/core/base/errors';
import type { Context } from '../invocation/context.ts';
import { CommandFailure } from '../output/error-report.ts';
import type { Deadline } from '../sdk/client/deadline.ts';
import { printable } from '../sdk/texts/printable.ts';
import { startProgress } from '../terminal/progress.ts';
import { poll } from './poll.ts';
import { judge, type Verdict } from './vm-verdict.ts';

/** Time in ms between two looks. Each one lists all VMs. */
const PAUSE_MS = 1000;
const REACHED: Verdict = { type: 'reached' };

function ofVm(vm: VmView, index: number): Verdict {
  // A build can fail before the first look, so the index of the apply decides what came after it.
  if (vm.revision?.restores !== undefined && vm.revision.index > index) {
    return { type: 'overtaken', text: `it went back to generation ${vm.revision.restores}` };
  }
  const isBuilt = (vm.revision?.state ?? 'ready') === 'ready';
  return judge(vm.power === 'stopped' ? 'stopped' : isBuilt ? 'running' : 'updated', vm, vm);
}

function ofSet(set: SetView, { fields }: Planned): Verdict {
  const isUpdated = fields.some(({ path }) => path.startsWith('template.'));
  const revision = set.revisions.findLast(({ number }) => isUpdated || number === set.current);
  if (revision?.outcome === 'failed') return { type: 'overtaken', text: revision.message ?? 'a VM did not get ready' };
  return set.state === 'settled' || set.state === 'stopped' ? REACHED : { type: 'waiting', text: set.waitsFor };
}

function verdictOn(planned: Planned, found: VmView | SetView | undefined, index: number): Verdict {
  if (planned.action === 'delete') return found?.deleting ? { type: 'waiting', text: 'is being deleted' } : REACHED;
  if (found === undefined || found.deleting) return { type: 'overtaken', text: 'someone else deleted it' };
  return found.kind === 'vm' ? ofVm(found, index) : ofSet(found, planned);
}

function listGuests(context: Context, deadline: Deadline) {
  const read = { deadline, signal: context.terminal.interrupted, query: { consistency: 'linearizable' } } as const;
  return Promise.all([context.call('listVms', read), context.call('listSets', read)]);
}

/** Waits for the plan that was applied at `index`. Rejects with `CommandFailure` at the first failure. */
export async function waitForCollection(
  context: Context,
  plan: PlanView,
  index: number,
  deadline: Deadline,
  list = () => listGuests(context, deadline),
): Promise<void> {
  const wanted = plan.objects.filter(({ kind, action }) => (kind === 'vm' || kind === 'vmset') && action !== 'keep');
  const progress = startProgress(context.terminal.stderr, context.hidesProgress);
  let standing = `collection ${plan.collection}`;
  const look = async (): Promise<true | undefined> => {
    const [vms, sets] = await list();
    const byName = new Map([...vms.items, ...sets.items].map((one) => [`${one.kind} ${one.name}`, one]));
    const waiting = wanted.flatMap((planned) => {
      const what = `${planned.kind} ${planned.name}`;
      const verdict = verdictOn(planned, byName.get(what), index);
      if (verdict.type === 'reached') return [];
      const text = `${what}: ${printable(verdict.text)}`;
      if (verdict.type === 'waiting') return text;
      const verb = verdict.type === 'failed' ? `logs${verdict.log === 'build' ? ' --build' : ''}` : 'history';
      throw new CommandFailure(ERROR_CODES.driver, text, { hint: `n3xctl vm ${verb} ${planned.name}` });
    });
    if (waiting.length === 0) return true;
    standing = `${waiting.length} of ${wanted.length} (${waiting[0]})`;
    progress.update(`waiting for ${standing}`);
    return undefined;
  };
  try {
    const onTrouble = (text: string): void => progress.update(text);
    await poll(context, {
      deadline,
      look,
      onTrouble,
      pauseMs: PAUSE_MS,
      standing: () => ({ what: standing, show: 'n3xctl vm list' }),
    });
  } finally {
    progress.stop();
  }
}
