/** `diff` and `apply`. The server makes the plan, and `apply` carries out only the plan that it has shown. */
import { type PlanView, planIdSchema } from '@n3x/core/api/collection-routes';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { agree } from '../../invocation/consent.ts';
import { type Context, WAIT_TIMEOUT_MS } from '../../invocation/context.ts';
import { EXIT_CODES, ExitWith, RefusedPlan } from '../../output/exit-codes.ts';
import { planSummary, planText } from '../../output/plan-text.ts';
import { Deadline } from '../../sdk/client/deadline.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { printable } from '../../sdk/texts/printable.ts';
import { waitForCollection } from '../../wait/collection-wait.ts';
import { type Files, readFiles } from './files.ts';

interface DiffOptions {
  readonly file?: readonly string[];
  readonly collection?: string;
  readonly prune?: true;
  readonly take?: true;
}

interface ApplyOptions extends DiffOptions {
  readonly plan?: string;
  readonly yes?: true;
  readonly wait?: boolean;
}

async function makePlan(context: Context, options: DiffOptions) {
  if (context.options.stale === true) throw new UsageError('a plan needs the current state: leave out --stale');
  const files = await readFiles(context, options.file ?? [], options.collection);
  const request = {
    params: { name: files.collection },
    body: { objects: files.objects, prune: options.prune === true, take: options.take === true },
  };
  const plan = await context.call('planCollection', request);
  const [foreign, ...more] = plan.objects.filter(({ action, notes }) => action === 'none' && notes.length > 0);
  if (foreign !== undefined) {
    const which = more.length === 0 ? 'is' : `and ${more.length} more are`;
    context.tell(
      `${foreign.kind} ${foreign.name} ${which} as declared, but not in this collection: --take changes that`,
    );
  }
  return { files, request, plan };
}

function differing({ objects }: PlanView): string[] {
  return objects.flatMap(({ kind, name, action }) => (action === 'none' ? [] : `${kind}/${name}`));
}

/** Throws for the first refusal, with its place in the files. */
function checkRefusals({ objects }: PlanView, { places }: Files): void {
  const [first, ...more] = objects.filter(({ action }) => action === 'refuse');
  if (first === undefined) return;
  const what = `${first.kind} ${first.name}`;
  const others = more.length === 0 ? 'is' : `and ${more.length} more are`;
  const message = `${places.get(what)}: nothing was done, because ${what} ${others} refused: ${first.notes[0]}`;
  throw new RefusedPlan(first.errorCode ?? ERROR_CODES.refused, printable(message));
}

/** `diff -f PATH`. */
export async function diff(context: Context, _args: readonly string[], options: DiffOptions): Promise<void> {
  const { files, plan } = await makePlan(context, options);
  const names = differing(plan);
  const text = () => `${planText(plan, context.paint)}${planSummary(plan, false)} (plan ${plan.id})\n`;
  await context.show(plan, { names, text });
  checkRefusals(plan, files);
  if (names.length > 0) throw new ExitWith(EXIT_CODES.differs);
}

/** Asks at a terminal before a guest is interrupted. Scripts must confirm only if the whole collection is deleted. */
async function confirm(context: Context, plan: PlanView, files: Files): Promise<void> {
  const interrupted = plan.objects.filter(
    ({ action, restarts, fields }) =>
      action === 'delete' ||
      restarts ||
      fields.some(
        (one) =>
          // A new retention may delete backups or snapshots.
          /^(?:keep|volumes)\b/.test(one.path) ||
          (one.path === 'power' && one.new === 'stopped') ||
          (one.path === 'replicas' && Number(one.new) < Number(one.old)),
      ),
  );
  if (interrupted.length === 0) return;
  if (files.objects.length === 0) {
    return await agree(context, `this deletes everything in collection ${plan.collection}`, 'yes', false);
  }
  const count = `${interrupted.length} object${interrupted.length === 1 ? '' : 's'}`;
  await agree(
    context,
    `This restarts, stops or deletes ${count}, or changes which copies are kept.`,
    'yes',
    context.terminal.stdin.isTTY !== true,
  );
}

/** `apply -f PATH`. */
export async function apply(context: Context, _args: readonly string[], options: ApplyOptions): Promise<void> {
  if (options.plan !== undefined && !planIdSchema.safeParse(options.plan).success) {
    throw new UsageError('--plan takes the 14 hex digits from the last line of "n3xctl diff"');
  }
  const { files, request, plan } = await makePlan(context, options);
  if (!context.structured && !context.quiet) context.write(planText(plan, context.paint));
  checkRefusals(plan, files);
  if ((options.plan ?? plan.id) !== plan.id) {
    const message = `plan ${options.plan} no longer holds, because the cluster, the files or the flags have changed: nothing was done. Run "n3xctl diff" again`;
    throw new N3xError(ERROR_CODES.conflict, message);
  }
  if (options.yes !== true && options.plan === undefined) await confirm(context, plan, files);
  const body = { ...request.body, plan: plan.id };
  const answer = await context.call('applyCollection', { ...request, body });
  await context.show({ plan, ...answer }, { names: differing(plan), text: () => `${planSummary(plan, true)}\n` });
  if (options.wait === true) {
    await waitForCollection(context, plan, answer.index, new Deadline(context.timeoutMs ?? WAIT_TIMEOUT_MS));
  }
}
