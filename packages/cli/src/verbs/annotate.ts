/** `vm annotate`, `host annotate` and `project annotate`. */

import type { Context } from '../invocation/context.ts';
import { parseAnnotations } from '../sdk/requests/annotations.ts';

async function annotate(
  context: Context,
  operation: 'annotateVm' | 'annotateHost' | 'annotateProject',
  noun: 'vm' | 'host' | 'project',
  [name = '', ...texts]: readonly string[],
): Promise<void> {
  context.refuseStale();
  const set = parseAnnotations(texts);
  const answer = await context.call(operation, { params: { name }, body: { set } });
  const { changed, index } = answer;
  const line = `${noun} ${name}: ${changed ? 'annotated' : 'unchanged'}\n`;
  await context.show({ name, changed, index }, { names: [name], text: () => line });
}

/** `vm annotate NAME KEY=VALUE|KEY-...`. */
export function annotateVm(context: Context, args: readonly string[]): Promise<void> {
  return annotate(context, 'annotateVm', 'vm', args);
}

/** `host annotate NAME KEY=VALUE|KEY-...`. */
export function annotateHost(context: Context, args: readonly string[]): Promise<void> {
  return annotate(context, 'annotateHost', 'host', args);
}

/** `project annotate NAME KEY=VALUE|KEY-...`. */
export function annotateProject(context: Context, args: readonly string[]): Promise<void> {
  return annotate(context, 'annotateProject', 'project', args);
}
