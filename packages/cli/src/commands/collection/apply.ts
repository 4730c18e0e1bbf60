/** `diff` and `apply`. The server makes the plan, and `apply` carries out only the plan that it has shown. */
import { createHash } from 'node:crypto';
import { type PlanView, planIdSchema } from '@n3x/core/api/collection-routes';
import { countText } from '@n3x/core/base/count-text';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { firstFew } from '@n3x/core/base/first-few';
import { codesOf, planHarms } from '@n3x/core/model/consent';
import { agree, agreeToHarms } from '../../invocation/consent.ts';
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
  readonly flake?: string;
  /** Also compare the NixOS systems of the flake's guests. */
  readonly guests?: boolean;
  readonly collection?: string;
  /** Delete the members of the collection that are no longer declared. */
  readonly prune?: true;
  /** Take declared objects into the collection that already exist outside it. */
  readonly take?: true;
}

interface ApplyOptions extends DiffOptions {
  /** Apply only the plan with this id, from `diff`. */
  readonly plan?: string;
  readonly yes?: true;
  readonly wait?: boolean;
}

async function makePlan(context: Context, files: Files, options: DiffOptions) {
  const request = {
    params: { name: files.collection },
    body: { objects: files.objects, prune: options.prune === true, take: options.take === true },
  };
  const plan = await context.call('planCollection', request);
  // An object that needs no action but has a note exists as declared, outside this collection.
  const [outsider, ...more] = plan.objects.filter(({ action, notes }) => action === 'none' && notes.length > 0);
  if (outsider !== undefined) {
    const which = more.length === 0 ? 'is' : `and ${more.length} more are`;
    context.tell(
      `${outsider.kind} ${outsider.name} ${which} as declared, but not in this collection: --take changes that`,
    );
  }
  return { files, request, plan };
}

/**
 * Makes a plan for each collection. The result's `id` is a hash of all plan ids, or the plan's own id if there is only
 * one. Its `names` are the objects that differ. `applies` is true for `apply`, and false for `diff`.
 */
async function makePlans(context: Context, options: DiffOptions, applies: boolean) {
  if (context.options.stale === true) throw new UsageError('a plan needs the current state: leave out --stale');
  const { flake, collection, guests = false } = options;
  const fromFlake =
    flake === undefined
      ? undefined
      : await (await import('./flake/for-plans.ts')).readFlakeCollections(context, {
          flake,
          collection,
          guests,
          applies,
        });
  const { all = [], notCompared = [] } = fromFlake ?? {};
  const parts = [];
  for (const files of fromFlake?.chosen ?? [await readFiles(context, options.file ?? [], collection)]) {
    parts.push(await makePlan(context, files, options));
  }
  for (const { plan } of parts) refusePruningMoved(plan, all);
  for (const [at, { unused }] of (fromFlake?.chosen ?? []).entries()) {
    // Warn of options without effect, unless the plan already has a note on them. The plan has one only if the value
    // changes.
    const noted = parts[at]?.plan.objects.filter(({ noteCodes }) => noteCodes?.includes('SizeFromFlake')) ?? [];
    for (const [object, text] of unused) {
      if (!noted.some(({ kind, name }) => object === `${kind} ${name}`)) context.tell(printable(text));
    }
  }
  if (notCompared.length > 0) {
    const advice = applies ? 'leave out --no-guests' : 'add --guests';
    context.tell(
      `the systems of ${firstFew(notCompared, 5)} were not compared, and stay as they are in this plan: ${advice}`,
    );
  }
  const ids = parts.map(({ plan }) => plan.id).join('');
  const id = parts.length === 1 ? ids : createHash('sha256').update(ids).digest('hex').slice(0, 14);
  /** Builds the structured output from the results of the collections. */
  const document = (collections: readonly object[]) => (fromFlake ? { id, collections, notCompared } : collections[0]);
  return { parts, id, document, names: parts.flatMap(({ plan }) => differingNames(plan)) };
}

/** Throws if the plan would prune an object that has moved to another collection of the flake. */
function refusePruningMoved({ objects }: PlanView, all: readonly Files[]): void {
  for (const { kind, name } of objects.filter(({ action }) => action === 'delete')) {
    const newCollection = all.find(({ places }) => places.has(`${kind} ${name}`))?.collection;
    if (newCollection === undefined) continue;
    const message = `nothing was done, because --prune would delete ${kind} ${name}, which has moved to collection ${newCollection}: first apply with --take and without --prune`;
    throw new RefusedPlan(ERROR_CODES.refused, message);
  }
}

function differingNames({ objects }: PlanView): string[] {
  return objects.flatMap(({ kind, name, action }) => (action === 'none' ? [] : `${kind}/${name}`));
}

/** Throws if the plan refuses an object. The error names the first such object, with its file and line. */
function checkRefusals({ objects }: PlanView, { places }: Files): void {
  const [first, ...more] = objects.filter(({ action }) => action === 'refuse');
  if (first === undefined) return;
  const what = `${first.kind} ${first.name}`;
  const others = more.length === 0 ? 'is' : `and ${more.length} more are`;
  const message = `${places.get(what)}: nothing was done, because ${what} ${others} refused: ${first.notes[0]}`;
  throw new RefusedPlan(first.errorCode ?? ERROR_CODES.refused, printable(message));
}

/** `diff -f PATH` and `diff --flake REF`. */
export async function diff(context: Context, _args: readonly string[], options: DiffOptions): Promise<void> {
  const { parts, id, document, names } = await makePlans(context, options, false);
  const plans = parts.map(({ plan }) => plan);
  const summaries = plans.map((plan) => planSummary(plan, false)).join('\n');
  const text = () => `${plans.map((plan) => planText(plan, context.paint)).join('')}${summaries} (plan ${id})\n`;
  await context.show(document(plans), { names, text });
  for (const { plan, files } of parts) checkRefusals(plan, files);
  context.foretellConsent(plans.flatMap(planHarms));
  if (names.length > 0) throw new ExitWith(EXIT_CODES.differs);
}

/**
 * Asks for confirmation before objects are deleted, guests are interrupted, or backups or snapshots may be deleted.
 * Without a terminal, confirmation is required only if the whole collection is deleted.
 */
async function confirm(context: Context, plan: PlanView, files: Files): Promise<void> {
  const disruptive = plan.objects.filter(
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
  if (disruptive.length === 0) return;
  if (files.objects.length === 0) {
    return await agree(context, `this deletes everything in collection ${plan.collection}`, 'yes', false);
  }
  await agree(
    context,
    `This restarts, stops or deletes ${countText(disruptive.length, 'object')}, or changes which copies are kept.`,
    'yes',
    context.terminal.stdin.isTTY !== true,
  );
}

/** `apply -f PATH` and `apply --flake REF`. It applies no collection unless it can apply all. */
export async function apply(context: Context, _args: readonly string[], options: ApplyOptions): Promise<void> {
  if (options.plan !== undefined && !planIdSchema.safeParse(options.plan).success) {
    throw new UsageError('--plan takes the 14 hex digits from the last line of "n3xctl diff"');
  }
  const { parts, id, document, names } = await makePlans(context, options, true);
  if (!context.structured && !context.quiet) for (const { plan } of parts) context.write(planText(plan, context.paint));
  for (const { plan, files } of parts) checkRefusals(plan, files);
  if ((options.plan ?? id) !== id) {
    const diffCommand = options.flake !== undefined && options.guests ? 'n3xctl diff --guests' : 'n3xctl diff';
    const message = `plan ${options.plan} is no longer valid, because the cluster, the files or the flags have changed: nothing was done. Run "${diffCommand}" again`;
    throw new N3xError(ERROR_CODES.conflict, message);
  }
  const harms = parts.flatMap(({ plan }) => planHarms(plan));
  // The id of a plan is consent too, because `diff` has shown that plan.
  if (options.yes !== true && options.plan === undefined) {
    await agreeToHarms(context, harms);
    if (harms.length === 0) for (const { plan, files } of parts) await confirm(context, plan, files);
  }
  const applied = [];
  try {
    for (const { request, plan } of parts) {
      const body = { ...request.body, plan: plan.id };
      const accept = codesOf(planHarms(plan));
      applied.push({ plan, ...(await context.call('applyCollection', { ...request, body, accept })) });
    }
  } catch (error) {
    for (const { plan } of applied) context.note(`note: this was applied before the error: ${planSummary(plan, true)}`);
    throw error;
  }
  const summaries = applied.map(({ plan }) => `${planSummary(plan, true)}\n`);
  await context.show(document(applied), { names, text: () => summaries.join('') });
  if (options.wait !== true) return;
  const deadline = new Deadline(context.timeoutMs ?? WAIT_TIMEOUT_MS);
  for (const { plan, index } of applied) await waitForCollection(context, plan, index, deadline);
}
