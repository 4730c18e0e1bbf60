/**
 * Applies the plan of a collection in one log entry. A plan has one item for each object, and an item is a list of
 * steps. Each step is an ordinary command, applied by that command's rule.
 */

import { assert } from '../../base/assert.ts';
import { ERROR_CODES } from '../../base/errors.ts';
import { NEW_VOLUMES_MAX } from '../../model/volume/volume.ts';
import { BACKUP } from '../backup/kind.ts';
import { DEVICE } from '../device/kind.ts';
import { IMAGE } from '../image/kind.ts';
import type { Entry, Rule } from '../kind.ts';
import { NETWORK } from '../network/kind.ts';
import { declarePowerWithPending } from '../pending/start.ts';
import { PROJECT } from '../project/kind.ts';
import { VM_SET } from '../set/kind.ts';
import { same } from '../state/difference.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, unchanged, type Verdict } from '../verdict.ts';
import { VM } from '../vm/kind.ts';
import { VOLUME } from '../volume/kind.ts';
import { applyVolumeGrow, applyVolumeSet } from '../volume/settings.ts';
import type { CollectionApply, Item, Step } from './commands.ts';
import { baseOf, findDeclarable, referenceText, settingsDigest } from './members.ts';
import { volumeSteps } from './volumes.ts';

type Steps = { [S in Step as S['type']]: S };

const RULES: { readonly [T in keyof Steps]: Rule<Steps[T]> } = {
  ...NETWORK.rules,
  ...PROJECT.rules,
  ...BACKUP.rules,
  ...IMAGE.rules,
  ...DEVICE.rules,
  ...VM.rules,
  ...VM_SET.rules,
  vmSetPower: { ...VM.rules.vmSetPower, apply: declarePowerWithPending },
  volumeCreate: VOLUME.rules.volumeCreate,
};

function applyStep<T extends keyof Steps>(tx: Transaction, type: T, step: Steps[T], term: number): Verdict {
  // Earlier steps change the counters in the cluster's record.
  const { cluster } = tx.state;
  assert(cluster !== undefined, 'there is a cluster');
  return RULES[type].apply(tx, step, { cluster, term });
}

function* applySteps(tx: Transaction, item: Item, term: number): Iterable<Verdict> {
  for (const step of item.steps) yield applyStep(tx, step.type, step, term);
  for (const step of volumeSteps(tx.state, item)) {
    yield step.type === 'volumeGrow' ? applyVolumeGrow(tx, step) : applyVolumeSet(tx, step);
  }
}

/** The message for a plan that no longer fits the cluster. */
export function outdatedPlanText(collection: string): string {
  return `collection ${collection} has changed since the plan was made, and nothing was done: see the new plan with \`n3xctl diff\``;
}

/**
 * Applies the steps for one object. If the item has `owns`, marks the object as belonging to the collection. After a
 * refusal, the caller must roll the changes back.
 */
export function applyItem(tx: Transaction, collection: string, item: Item, term: number): Verdict {
  const before = findDeclarable(tx.state, item);
  let changed = false;
  for (const verdict of applySteps(tx, item, term)) {
    if (!verdict.ok) return verdict;
    changed ||= verdict.changed;
  }
  if (tx.newVolumes > NEW_VOLUMES_MAX) {
    return no(ERROR_CODES.refused, `one apply creates at most ${NEW_VOLUMES_MAX} volumes: add the VMs in two parts`);
  }
  const object = findDeclarable(tx.state, item);
  const mark = item.owns && object !== undefined ? { name: collection, digest: settingsDigest(object) } : undefined;
  if (object === undefined || mark === undefined || same(object.collection, mark))
    return changed ? done() : unchanged();
  tx.put({ ...object, collection: mark });
  if (before !== undefined && before.collection?.name !== collection) {
    tx.event({ kind: item.kind, name: item.name }, 'Taken', `now belongs to collection ${collection}`);
  }
  return done();
}

/**
 * Applies `collectionApply`: all items or none. Refused if the objects that the plan relies on have changed since
 * (`base`).
 */
export function applyCollection(tx: Transaction, { name, base, items }: CollectionApply, { term }: Entry): Verdict {
  if (baseOf(tx.state, name, items) !== base) return no(ERROR_CODES.conflict, outdatedPlanText(name));
  return tx.allOrNothing(() => {
    let changed = false;
    for (const item of items) {
      const verdict = applyItem(tx, name, item, term);
      if (!verdict.ok) {
        return no(verdict.error.code, `nothing was done, because of ${referenceText(item)}: ${verdict.error.message}`);
      }
      changed ||= verdict.changed;
    }
    return changed ? done() : unchanged();
  });
}
