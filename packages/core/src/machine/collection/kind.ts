/** Collections. Only their members have records. */
import { kind } from '../kind.ts';
import { applyCollection } from './collection.ts';
import { COLLECTION_COMMANDS } from './commands.ts';

/** Collections. Each step also needs the permission of its route; see `access/needs.ts`. */
export const COLLECTION = kind({
  commands: COLLECTION_COMMANDS,
  rules: { collectionApply: { since: 5, needs: 'write', apply: applyCollection } },
});
