/**
 * Registers the command for collections with the state machine. A collection has no record of its own: each member's
 * record names its collection.
 */
import { kind } from '../kind.ts';
import { applyCollection } from './collection.ts';
import { COLLECTION_COMMANDS } from './commands.ts';

/**
 * Collections. Each step also needs the permission of the API route that would send it on its own; see
 * `access/needs.ts`.
 */
export const COLLECTION = kind({
  commands: COLLECTION_COMMANDS,
  rules: { collectionApply: { needs: 'write', apply: applyCollection } },
});
