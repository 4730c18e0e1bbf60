/** Random commands about the keys of hosts. */
import * as fc from 'fast-check';
import type { Command } from './command.ts';

/** Commands for hosts with these names and ids. */
export function hostKeyCommands(names: readonly string[], hostId: fc.Arbitrary<number>): fc.Arbitrary<Command> {
  const name = fc.constantFrom(...names);
  const peer = fc.integer({ min: 1, max: 5 }).map((number) => `peer-${number}`);
  return fc.oneof(
    name.map((one): Command => ({ type: 'hostRekeyAsk', name: one })),
    name.map((one): Command => ({ type: 'hostRemove', name: one, force: false, compromised: true })),
    fc.tuple(hostId, peer).map(([id, to]): Command => ({ type: 'hostRekey', hostId: id, from: `peer-${id}`, to })),
  );
}
