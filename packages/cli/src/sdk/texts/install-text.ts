/** Describes the installs of new machines that boot from the network, for n3xctl and the web UI. */

import type { Discovered, Discovery } from '@n3x/core/api/netboot-routes';

type InstallView = Discovery['installs'][number];

const STEPS = {
  building: 'its boot server builds its system',
  ready: 'fetches its layout',
  writing: 'writes its disks',
  installed: 'reboots, and joins',
} as const;

/** What an install does now. */
export function installText({ step, message, waitsFor }: InstallView): string {
  return step === 'failed' ? `failed: ${message}` : waitsFor || STEPS[step];
}

/** A machine that n3x has discovered, its install, or both. */
export interface NewMachine {
  readonly machine?: Discovered | undefined;
  readonly install?: InstallView | undefined;
}

/** Pairs each discovered machine with its install, and appends the installs whose machine is not discovered now. */
export function newMachines({ machines, installs }: Discovery): NewMachine[] {
  return [
    ...machines.map((machine) => ({ machine, install: installs.find(({ peerId }) => peerId === machine.peerId) })),
    ...installs.filter(({ peerId }) => !machines.some((one) => one.peerId === peerId)).map((install) => ({ install })),
  ];
}
