/** Reads what `nix/deploy.nix` writes for a host: the guests of its `microvm.vms`, and the options of its collection. */
import { text } from 'node:stream/consumers';
import type { Declaration } from '@n3x/core/api/collection-routes';
import type { HandOver } from '@n3x/core/api/deploy-routes';
import { parseJson } from '@n3x/core/base/json';
import { guestFactsSchema } from '@n3x/core/guest/guest-facts';
import { hostCollection } from '@n3x/core/model/deploy/deploy';
import { nixSystemSchema } from '@n3x/core/model/names';
import { normaliseMac } from '@n3x/core/model/network/mac';
import { guestAttribute } from '@n3x/core/model/vm/flake-attribute';
import { type Evaluated, evaluatedSchema, evaluatedTapSchema, TAPS_MAX } from '@n3x/core/model/vm/revision';
import { z } from 'zod';
import type { Terminal } from '../../../terminal/terminal.ts';
import { checkedCollections } from './check.ts';
import { type ClusterContents, validated } from './collections.ts';
import { flakeGroups, type Group } from './options.ts';

const OPTION = 'services.n3x.collection';

/** n3x's networks take a guest's first taps. A tap that they could not take is no reason to refuse the guest. */
function withUsableTaps({ taps = [], ...facts }: Evaluated): Evaluated {
  const first = taps.slice(0, TAPS_MAX).map((tap) => ({ ...tap, mac: normaliseMac(tap.mac) }));
  const end = first.findIndex((tap) => !evaluatedTapSchema.safeParse(tap).success);
  const usable = end < 0 ? first : first.slice(0, end);
  return { ...facts, ...(usable.length > 0 && { taps: usable }) };
}

const guestSchema = z.object({
  runner: z.string(),
  facts: guestFactsSchema.transform(withUsableTaps).pipe(evaluatedSchema),
  autostart: z.boolean(),
  restartIfChanged: z.boolean(),
  /** Whether it has n3x's module for updates without a reboot. */
  switches: z.boolean(),
  /** Whether it prints a login prompt on the console that n3x reads. */
  prompts: z.boolean(),
  /** The flake that it is updated from. The host's configuration then only installs it. */
  updateFlake: z.string().nullable(),
});
type Guest = z.infer<typeof guestSchema>;

const fileSchema = z.object({
  version: z.literal(1),
  system: nixSystemSchema,
  guests: z.record(z.string(), guestSchema),
  otherBlocks: z.array(z.string()).default([]),
  collection: z.record(z.string(), z.record(z.string(), z.record(z.string(), z.unknown()))),
});

/** The options that a block of `microvm.vms` stands for. Those of the collection override them. */
function optionsOf(host: string, name: string, { runner, updateFlake, restartIfChanged, switches, prompts }: Guest) {
  const ready = prompts ? {} : { ready: 'process' };
  if (updateFlake !== null) return { ...ready, flake: `${updateFlake}#${name}` };
  const flake = `path:${runner}#${guestAttribute(host, name)}`;
  return { ...ready, flake, atNextStart: !restartIfChanged, switch: switches };
}

/** Adds what no option can say. */
function completed(
  declared: Declaration,
  guest: Guest | undefined,
  system: z.infer<typeof nixSystemSchema>,
): Declaration {
  if (declared.kind !== 'vm' || declared.spec.source.kind !== 'flake' || guest === undefined) return declared;
  const { source, placement, failover } = declared.spec;
  const { runner: ref, facts: prebuilt } = guest;
  const spec = {
    ...declared.spec,
    ...(guest.updateFlake === null && { source: { ...source, ref, prebuilt } }),
    vcpu: prebuilt.vcpu,
    memoryMib: prebuilt.memoryMib,
    placement: { system, ...placement },
    // Its network and its credentials may exist only on this host, so not even a drain moves it unasked.
    failover: failover ?? 'stay',
  };
  return { ...declared, spec };
}

/** The objects of a host's file. Rejects with `FlakeError` if no cluster would take them. */
export async function readHostFile(
  groups: readonly Group[],
  content: unknown,
  host: string,
  present?: ClusterContents,
): Promise<Pick<HandOver, 'objects' | 'guests' | 'otherBlocks'>> {
  const { system, guests, otherBlocks, collection } = validated(fileSchema, content, "the host's configuration");
  const entries = Object.entries(guests);
  const blocks = entries.map(([name, guest]) => [
    name,
    { ...optionsOf(host, name, guest), ...collection['vms']?.[name] },
  ]);
  const options = { ...collection, vms: { ...collection['vms'], ...Object.fromEntries(blocks) } };
  const name = hostCollection(host);
  const places = Object.entries(options).flatMap(([group, objects]) =>
    Object.keys(objects).map((key) => [`${name}/${group}/${key}`, OPTION]),
  );
  const n3x = { version: 1, collections: { [name]: options }, places: Object.fromEntries(places), guests: [] };
  const [read] = await checkedCollections(groups, { hosts: null, n3x }, present);
  return {
    objects: (read?.objects ?? []).map((one) =>
      completed(one, Object.hasOwn(guests, one.name) ? guests[one.name] : undefined, system),
    ),
    guests: entries.map(([name, { runner, facts, autostart }]) => ({ name, runner, evaluated: facts, autostart })),
    otherBlocks,
  };
}

/** `__check-host`: checks the file on standard input, when the host's system is built. */
export async function checkHostFile(terminal: Terminal): Promise<void> {
  await readHostFile(flakeGroups(terminal), parseJson(await text(terminal.stdin)), 'host');
}
