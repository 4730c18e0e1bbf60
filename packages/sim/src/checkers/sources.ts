/**
 * Checks the sources from which guests are built (such as nixpkgs), using the builds that hosts report. A *pin* is the
 * version of one source in a build, and its `stored` reference identifies that version. The checker is derived from the
 * promises of the rule below, not from the state machine's `apply`.
 */
import { SOURCES_SINCE } from '@n3x/core/machine/cluster/sources';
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
   * The lines of builds that may have begun before the cluster had sources, by VM and generation. Each host used its
   * own sources then. A line is a VM or a set between two rebuilds.
   */
  readonly #early = new Map<string, string>();
  /** The versions in those builds, by line. The line keeps them. */
  readonly #inherited = new Set<string>();
  /** Number of rebuilds up to each revision of a set. */
  readonly #rebuilds = new Map<string, number>();
  /**
   * By VM and generation, the generation of the rebuild that it descends from. Rebuild numbers would not do, because a
   * rollback makes them repeat.
   */
  readonly #origins = new Map<string, number>();
  #hasSources = true;
  #builds = 0;

  /** Number of reports of a build with sources. */
  get builds(): number {
    return this.#builds;
  }

  /** Processes the changes of one entry. Throws `Violation`. */
  applied(changes: readonly ObjectChange[]): void {
    for (const { object } of changes) {
      if (object?.kind === 'vmset') {
        for (const { number, rebuilds = 0 } of object.revisions)
          this.#rebuilds.set(`${object.uid}/${number}`, rebuilds);
      }
      if (object?.kind !== 'cluster') continue;
      this.#hasSources = object.commandFormat >= SOURCES_SINCE;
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
    const line =
      memberOf === undefined
        ? `${uid}/${revision?.rebuilds ?? 0}`
        : `${memberOf.uid}/${this.#rebuilds.get(`${memberOf.uid}/${memberOf.template}`)}`;
    if (!this.#hasSources) this.#early.set(`${uid}/${generation}`, line);
    if (built === undefined) return;
    const early = this.#early.get(`${uid}/${built.generation}`);
    if (early !== undefined)
      for (const { stored } of built.pins) this.#inherited.add(`${early}/${stored?.replace(FORGED, '')}`);
    if (built.generation !== generation || early !== undefined) return;
    this.#builds += 1;
    const [owner, ownerText] =
      memberOf === undefined
        ? [`${uid}/${origin}`, 'its build before had']
        : [`${memberOf.uid}/${memberOf.template}`, `revision ${memberOf.template} of its set has`];
    for (const reported of built.pins) {
      // Ignore the marks of sources that an agent has forged: `vouching.ts` checks those.
      const pin = { ...reported, stored: reported.stored?.replace(FORGED, '') };
      const isKnown = this.#clusterVersions.has(pin.stored ?? '') || this.#inherited.has(`${line}/${pin.stored}`);
      if (pin.role !== undefined && !isKnown) {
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
