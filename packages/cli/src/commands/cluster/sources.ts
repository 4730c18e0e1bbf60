/** `cluster update-sources`: updates the versions of nixpkgs and microvm.nix that the cluster builds guests with. */

import { pinText, revisionText, SOURCE_NAMES } from '@n3x/core/model/cluster/source-text';
import { SOURCE_ROLES, type SourceRole } from '@n3x/core/model/vm/built';
import type { Context } from '../../invocation/context.ts';
import { parseWholeFlake } from '../../sdk/requests/flake-reference.ts';
import { printable } from '../../sdk/texts/printable.ts';

export async function updateSources(
  context: Context,
  _args: readonly string[],
  options: { readonly nixpkgs?: string; readonly microvm?: string },
): Promise<void> {
  context.refuseStale();
  const body: { [Role in SourceRole]?: string } = {};
  for (const role of SOURCE_ROLES) {
    const ref = options[role];
    if (ref !== undefined) body[role] = parseWholeFlake(`--${role}`, ref, context.pathBase);
  }
  const answer = await context.call('updateSources', { body });
  // Formats one line for each source. A `pin` is the exact version to which the source is fixed.
  const text = (): string => {
    const lines = SOURCE_ROLES.flatMap((role) => {
      const before = answer.before[role];
      const now = answer.sources[role];
      if (now === undefined) return [];
      const change =
        before === undefined ? 'new' : before.atMs === now.atMs ? 'unchanged' : `was ${revisionText(before.pin)}`;
      return [printable(`${SOURCE_NAMES[role]}: ${pinText(now.pin)} (${change})`)];
    });
    if (answer.changed) lines.push('Existing VMs keep their builds until: n3xctl vm update NAME --rebuild');
    return `${lines.join('\n')}\n`;
  };
  await context.show(answer, { names: [], text });
}
