/** Hides the events and changes of a deleted project from the members of a later project with the same name. */
import type { ClusterEvent } from '@n3x/core/model/event';
import type { ObjectChange } from '@n3x/core/model/object';
import type { SubjectKind } from '@n3x/core/model/object-kinds';
import type { Caller } from '../../access/caller.ts';

/**
 * The indexes at which projects were last created, as far as a history has them. A history loses its oldest part first.
 * So if it has anything of an earlier project, it also has the creation of the present one.
 */
export class ProjectBirths {
  readonly #indexes = new Map<string, number>();

  /** Takes note of the next event or change in the history. */
  note(item: ClusterEvent | ObjectChange): void {
    const event = 'object' in item ? item.object : item;
    if (event?.kind === 'event' && event.about.kind === 'project' && event.reason === 'Created') {
      this.#indexes.set(event.about.name, event.index);
    }
  }

  /**
   * Whether a caller may see something of a project as of `index`. Only a cluster-wide role can see earlier projects of
   * the same name.
   */
  shows(caller: Caller, kind: SubjectKind, project: string | undefined, index: number): boolean {
    const isEarlier = project !== undefined && index < (this.#indexes.get(project) ?? 0);
    return caller.seesIn(kind, project) && (!isEarlier || caller.seesIn(kind, undefined));
  }
}
