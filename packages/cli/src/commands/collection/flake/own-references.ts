/** `export --nix`: writes references to the flake that will hold the export as `.`, so that its commits reach the guests. */
import { firstFew } from '@n3x/core/base/first-few';
import { isSameFlake } from '@n3x/core/model/follow/flake-origin';
import type { Context } from '../../../invocation/context.ts';
import { printable } from '../../../sdk/texts/printable.ts';
import { knownFollows } from '../../../verbs/follow-facts.ts';
import type { Values } from './option-types.ts';
import { Programs } from './programs.ts';
import { trackedBranch } from './source.ts';

type Groups = Readonly<Record<string, Readonly<Record<string, Values>>>>;

const GIT_TIMEOUT_MS = 10_000;
/** A flake before its attribute. The output `n3x` is left out, because the export may replace the file that defines it. */
const REFERENCE = /^[^#]+(?=#(?!n3x\.)|$)/;

/** The flakes in a guest's options. */
function flakesOf({ flake, modules }: Values): string[] {
  return [flake ?? [], modules ?? []].flat().flatMap((one) => REFERENCE.exec(String(one))?.[0] ?? []);
}

/**
 * The flake that the export is meant for, if guests are built from it: the only such flake that the cluster follows, or
 * else that of the checkout in which the command runs.
 */
async function findOwnFlake(context: Context, used: readonly string[]): Promise<string | undefined> {
  const isUsed = (flake: string) => used.some((ref) => isSameFlake(ref, flake));
  const followed = new Set((await knownFollows(context)).map(({ settings }) => settings.flake).filter(isUsed));
  if (followed.size === 1) return [...followed][0];
  const tracked = await trackedBranch(new Programs(context.terminal, 'nix', GIT_TIMEOUT_MS), context.terminal.cwd);
  return tracked !== undefined && isUsed(tracked) ? tracked : undefined;
}

function withDots(values: Values, own: string): Values {
  const { flake, modules } = values;
  const short = (one: unknown) => String(one).replace(REFERENCE, (ref) => (isSameFlake(ref, own) ? '.' : ref));
  return {
    ...values,
    ...(flake !== undefined && { flake: short(flake) }),
    ...(Array.isArray(modules) && { modules: modules.map(short) }),
  };
}

/** The options of a collection, with `.` for its own flake. Tells the user which flake that is. */
export async function withOwnReferences(context: Context, groups: Groups): Promise<Groups> {
  const members = Object.values(groups).flatMap((group) => Object.entries(group));
  const used = members.flatMap(([, values]) => flakesOf(values));
  const own = used.length === 0 ? undefined : await findOwnFlake(context, used);
  if (own === undefined) return groups;
  const names = members.flatMap(([name, values]) =>
    flakesOf(values).some((ref) => isSameFlake(ref, own)) ? name : [],
  );
  context.tell(printable(`put this file into ${own}, whose commits then update ${firstFew(names, 5)}`));
  const rewritten = (group: Groups[string]) =>
    Object.fromEntries(Object.entries(group).map(([name, values]) => [name, withDots(values, own)]));
  return Object.fromEntries(Object.entries(groups).map(([name, group]) => [name, rewritten(group)]));
}
