/** `vm recreate-volumes`: gives a VM new volumes, and keeps the old volumes detached. */
import { agree } from '../../invocation/consent.ts';
import type { Context } from '../../invocation/context.ts';
import { vmLine } from '../../output/vm-text.ts';
import { waitForBootIf } from '../../wait/vm-wait.ts';
import type { ConsentFlags } from '../volume/verbs.ts';

/** Flags of `vm recreate-volumes`. */
export interface RecreateFlags extends ConsentFlags {
  readonly volume?: readonly string[];
  readonly wait?: boolean;
}

/** `vm recreate-volumes NAME`. */
export async function recreate(context: Context, [name = '']: readonly string[], flags: RecreateFlags): Promise<void> {
  context.refuseStale();
  const names = flags.volume === undefined ? undefined : [...flags.volume];
  const query = { consistency: 'linearizable' } as const;
  const { items } = await context.call('listVolumes', { query });
  const vmVolumes = items.filter((volume) => volume.vm === name && volume.state !== 'planned');
  const toReplace = vmVolumes.filter((volume) => names === undefined || names.includes(volume.name));
  // `writer` is the epoch of the VM that last wrote to the volume.
  const what = toReplace.map((volume) => `${volume.name} (on ${volume.host ?? 'no host'}, epoch ${volume.writer})`);
  const warning = `VM ${name} will start over without ${toReplace.length < vmVolumes.length ? 'some of ' : ''}its data${what.length === 0 ? '' : `: ${what.join(', ')}`}. The old volumes are kept, detached.`;
  await agree(context, warning, name, flags.yes === true);
  const answer = await context.call('recreateVolumes', {
    params: { name },
    body: names === undefined ? {} : { volumes: names },
  });
  context.showNotes(answer);
  const vm = await waitForBootIf(context, flags.wait, answer.vm);
  // The new disks of an image-based VM may start as copies of images, so the message does not call them empty.
  const isImageBased = vm.spec.source.kind === 'inline' && vm.spec.source.boot !== undefined;
  const only = names === undefined ? '' : `, only for ${names.join(', ')}`;
  const done = answer.changed
    ? isImageBased
      ? `gets new volumes${only}`
      : `starts over with empty volumes${only}`
    : 'unchanged';
  await context.show(
    { vm, changed: answer.changed, index: answer.index },
    { names: [name], text: () => vmLine(vm, done) },
  );
}
