/**
 * Checks the sources from which guests are built (such as nixpkgs), using the builds that hosts report. A *pin* is the
 * version of one source in a build, and its `stored` reference identifies that version. The checker is derived from the
 * promises of the rule below, not from the state machine's `apply`.
 */
import type { ObjectChange } from '@n3x/core/model/object';
import type { Pin } from '@n3x/core/model/vm/built';
import type { Vm } from '@n3x/core/model/vm/vm';
import { Violation } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import { FORGED } from './vouching.ts';

export const SOURCES = rule('sources', {
  summary: "guests get the cluster's sources, keep them until a rebuild, and share them within a set",
  promise: "A new VM gets the cluster's sources, and keeps them until a rebuild. The VMs of a set share theirs.",
  broken:
    'A VM was built from other sources. Look at the last change of the sources, and at the last update of the VM.',
  shows: ['entries', 'applies'],
});

/** Follows the cluster's sources and all builds. */
export class SourceChecker {
  /** Every version that the cluster has had. */
  readonly #clusterVersions = new Set<string>();
  /** The version of each source: for each revision of a set, and for each VM between two rebuilds. */
  readonly #versions = new Map<string, string | undefined>();
  /**
   * By VM and generation, the generation of the rebuild that it descends from. Rebuild numbers would not do, because a
   * rollback makes them repeat.
   */
  readonly #origins = new Map<string, number>();
  #builds = 0;

  /** Number of reports of a build with sources. */
  get builds(): number {
    return this.#builds;
  }

  /** Processes the changes of one entry. Throws `Violation`. */
  applied(changes: readonly ObjectChange[]): void {
    for (const { object } of changes) {
      if (object?.kind !== 'cluster') continue;
      for (const source of Object.values(object.sources ?? {})) this.#clusterVersions.add(source?.pin.stored ?? '');
    }
    for (const { object } of changes) if (object?.kind === 'vm') this.#checkVm(object);
  }

  /**
   * Checks a VM's reported build: its pins are versions that the cluster has had, and match those of its earlier builds
   * or of its set.
   */
  #checkVm({ name, uid, status: { built }, revision, revisions, memberOf }: Vm): void {
    const generation = revision?.generation ?? 1;
    const last = revisions?.at(-1);
    // A generation descends from the one that it restores, or else from the previous one, unless it is a rebuild.
    const parentGeneration =
      revision?.restores ?? (last?.rebuilds === revision?.rebuilds ? last?.generation : undefined);
    const origin = this.#origins.get(`${uid}/${parentGeneration}`) ?? generation;
    this.#origins.set(`${uid}/${generation}`, origin);
    if (built?.generation !== generation) return;
    this.#builds += 1;
    const [owner, ownerText] =
      memberOf === undefined
        ? [`${uid}/${origin}`, 'its build before had']
        : [`${memberOf.uid}/${memberOf.template}`, `revision ${memberOf.template} of its set has`];
    for (const reported of built.pins) {
      // Ignore the marks of sources that an agent has forged: `vouching.ts` checks those.
      const pin = { ...reported, stored: reported.stored?.replace(FORGED, '') };
      if (pin.role !== undefined && !this.#clusterVersions.has(pin.stored ?? '')) {
        throw new Violation(SOURCES, `${name} is built from ${pin.stored}, which the cluster never had`);
      }
      const before = this.#firstVersion(owner, pin);
      if (before !== pin.stored) {
        throw new Violation(SOURCES, `${name} is built from ${pin.stored}, but ${ownerText} ${before}`);
      }
    }
  }

  /** Returns the first version of this source that was seen for `owner`, and records this one if it is the first. */
  #firstVersion(owner: string, { role, ref, stored }: Pin): string | undefined {
    const key = `${owner}/${role ?? ref}`;
    if (!this.#versions.has(key)) this.#versions.set(key, stored);
    return this.#versions.get(key);
  }
}
