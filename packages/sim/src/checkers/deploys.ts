/** Checks that a guest gets only the builds that somebody has asked for, and in the order in which they did. */
import type { ObjectChange } from '@n3x/core/model/object';
import { Violation } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import type { AppliedProposal } from './reference-machine.ts';

export const ONLY_ASKED = rule('V17 deploys-asked', {
  summary: "a host's deploys give its guests only the configurations that somebody has asked for, in that order",
  broken: 'A guest went back to an older build unasked. Look at how its host came to run that configuration.',
  shows: ['clients', 'applies'],
});

/** The runners of a host's configuration, by the names of its guests. */
export type Runners = ReadonlyMap<string, string>;

/** It knows what admins have done on hosts, and reads only the specs of VMs from the log. */
export class DeployChecker {
  readonly counts = {
    deployedBuilds: 0,
    deployRollbacks: 0,
    oldGenerations: 0,
    movedBlocks: 0,
    deploysWithoutQuorum: 0,
  };
  /** By collection: the configurations that were asked for, beginning with the last one that has reached a guest. */
  readonly #asked = new Map<string, Runners[]>();
  readonly #last = new Map<string, { readonly runner: string; readonly collection: string | undefined }>();

  /** Somebody switches a host to a configuration, or makes it the default. */
  asked(collection: string, runners: Runners): void {
    this.#asked.set(collection, [...(this.#asked.get(collection) ?? []), runners]);
  }

  applied(changes: readonly ObjectChange[], applied: AppliedProposal | undefined): void {
    const command = applied?.proposal.command;
    for (const { object } of changes) {
      if (object?.kind === 'event' && object.reason === 'OldGeneration') this.counts.oldGenerations++;
      if (object?.kind === 'event' && object.reason === 'RolledBack') this.counts.deployRollbacks++;
      if (object?.kind !== 'vm' || object.spec.source.kind !== 'flake') continue;
      const { name, collection } = object;
      const runner = object.spec.source.ref;
      const before = this.#last.get(name);
      this.#last.set(name, { runner, collection: collection?.name });
      if (before?.collection !== undefined && before.collection !== collection?.name) this.counts.movedBlocks++;
      if (command?.type === 'collectionApply' && before?.runner !== runner) this.#check(command.name, name, runner);
    }
  }

  #check(collection: string, name: string, runner: string): void {
    const asked = this.#asked.get(collection) ?? [];
    const at = asked.findIndex((runners) => runners.get(name) === runner);
    if (at < 0)
      throw new Violation(ONLY_ASKED, `${collection} gives ${name} ${runner}, which nobody has asked for since`);
    this.#asked.set(collection, asked.slice(at));
    this.counts.deployedBuilds++;
  }
}
