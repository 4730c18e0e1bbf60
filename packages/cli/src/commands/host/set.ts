/** The verbs that change settings of a host. */
import type { HostRole } from '@n3x/core/model/host/host';
import type { Context } from '../../invocation/context.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { parseAnnotations } from '../../sdk/requests/annotations.ts';

/** `host set NAME [--role ROLE] [--zone ZONE] [--label KEY=VALUE|KEY-]...`. */
export async function set(
  context: Context,
  [name = '']: readonly string[],
  options: { readonly role?: HostRole; readonly zone?: string; readonly label?: readonly string[] },
): Promise<void> {
  context.refuseStale();
  const { role, zone } = options;
  // The zone is the label `zone`. An empty `--zone` removes it.
  const texts = [...(options.label ?? []), ...(zone === undefined ? [] : [zone === '' ? 'zone-' : `zone=${zone}`])];
  const labels = parseAnnotations(texts, '--label', 'label');
  if (role === undefined && texts.length === 0) {
    throw new UsageError('nothing to set: give --role, --zone or --label');
  }
  const answer = await context.call('setHost', {
    params: { name },
    body: { ...(role === undefined ? {} : { role }), ...(texts.length === 0 ? {} : { labels }) },
  });
  const text = () => `host ${name}: ${answer.changed ? 'set' : 'unchanged'}\n`;
  await context.show({ name, ...answer }, { names: [name], text });
}

async function setCordoned(context: Context, name: string, cordoned: boolean): Promise<void> {
  context.refuseStale();
  const answer = await context.call('setHost', { params: { name }, body: { cordoned } });
  const done = cordoned ? 'cordoned' : 'uncordoned';
  const text = () => `host ${name}: ${answer.changed ? done : 'unchanged'}\n`;
  await context.show({ name, ...answer }, { names: [name], text });
}

/** `host cordon NAME`. */
export function cordon(context: Context, args: readonly string[]): Promise<void> {
  return setCordoned(context, args[0] ?? '', true);
}

/** `host uncordon NAME`. */
export function uncordon(context: Context, args: readonly string[]): Promise<void> {
  return setCordoned(context, args[0] ?? '', false);
}
