/** Planted bugs of installs. */

import { bug, type Mutation } from './mutation.ts';

const INSTALLS = { workload: 'installs', profile: 'default', hosts: 3, budget: 40 } as const;

const IS_HARMLESS = 'if (label === undefined && pool === undefined) continue;';

/** The planted bugs of installs. */
export const INSTALL_MUTATIONS: readonly Mutation[] = [
  bug('equal-label-ignored', 'another disk may have a label of the layout', INSTALLS, {
    find: IS_HARMLESS,
    replace: 'if (pool === undefined) continue;',
  }),
  bug('shared-pool-ignored', 'another disk may share a pool with a wiped one', INSTALLS, {
    find: IS_HARMLESS,
    replace: 'if (label === undefined) continue;',
  }),
  bug('first-twin-wiped', 'of two disks with one serial number, the first is taken', INSTALLS, {
    find: 'const [disk, twin] =',
    replace: 'const [disk, , twin] =',
  }),
  bug('disks-not-read-again', 'an installer trusts the names that its disks had earlier', INSTALLS, {
    find: "this.#begin({ type: 'look', order, server })",
    replace: "this.#begin({ type: 'wait', order, server })",
  }),
  bug('wipe-without-grant', 'an installer writes before the log has allowed it', INSTALLS, {
    find: "this.#wants?.step !== 'writing' || grant === undefined",
    replace: "this.#wants?.step !== 'writing'",
  }),
  bug('failed-install-repeated', 'an installer wipes again after a failure', INSTALLS, {
    find: "return this.#want(order, 'failed', message);",
    replace: "return this.#want(order, 'writing');",
  }),
  bug('mount-wipes', 'an install without --wipe runs the script that wipes', INSTALLS, {
    find: 'wipes(order) ? order.built.wipe',
    replace: 'true ? order.built.wipe',
  }),
  bug('accept-outlasts-boot', 'the next key of a machine gets its install', INSTALLS, {
    find: 'if (install.peerId === peerId) return install;',
    replace: 'if (install.peerId.slice(0, 6) === peerId.slice(0, 6)) return install;',
  }),
  bug('token-for-any-key', 'a copied token admits another key', INSTALLS, {
    find: 'token.forPeer !== command.peerId ||',
    replace: '',
  }),
  bug('rejected-token-stays', 'the token of a rejected install stays valid', INSTALLS, {
    find: 'unusedTokens(tx.state, install)) tx.delete(token);',
    replace: '[]) tx.delete(token);',
  }),
];
