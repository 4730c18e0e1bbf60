/**
 * Messages with workarounds for settings that an update cannot change. Each workaround keeps the data.
 * `tests/e2e/ways-around.test.ts` runs their commands.
 */

/** Formats n3xctl commands as a list for a sentence, in the order in which a user runs them. */
export function commandsText(...lines: readonly string[]): string {
  const all = lines.map((line) => `\`n3xctl ${line}\``);
  return all.length < 2 ? all.join() : `${all.slice(0, -1).join(', ')} and ${all.at(-1)}`;
}

/** Formats commands that need a stopped VM, between a `vm stop` and a `vm start`. */
export function whileStoppedText(vm: string, ...lines: readonly string[]): string {
  return commandsText(`vm stop ${vm} --wait`, ...lines, `vm start ${vm}`);
}

/** Says that a VM cannot change between Nix-built and image-based, and how to give its volumes to a new VM. */
export function kindChangeText(vm: string, volumes: readonly { readonly name: string }[]): string {
  const why = `${vm} cannot change between a VM that Nix builds and an image-based VM: create another VM`;
  const name = volumes.at(-1)?.name;
  if (name === undefined) return why;
  const lines = commandsText(`vm stop ${vm} --wait`, `volume detach ${vm}/${name}`, `volume attach ${vm}/${name} NEW`);
  return `${why} with --no-start. To give it a disk, run ${lines}`;
}

/**
 * Explains how to replace a set with one that has different settings, if the new VMs can use the old disks. `flags`
 * name the settings.
 */
export function replaceSetAdvice(set: string, flags: string): string {
  const create = commandsText(`vm create NEW --like ${set} --count N ${flags} --no-start`);
  const remove = commandsText(`vm delete ${set} --keep-volumes --wait`);
  const attach = commandsText('volume attach VOLUME NEW-0');
  return `create another set with ${create}. Then ${remove} keeps the old disks, ${attach} gives one to a new VM, and ${commandsText('vm start NEW')} starts the set`;
}

/**
 * Explains how to give a set larger disks. The old disks must grow first, because a VM of a set accepts no disk that is
 * smaller than its own.
 */
export function largerSetAdvice(set: string, sizes: readonly (readonly [volume: string, size: string])[]): string {
  const grow = commandsText(...sizes.map(([volume, size]) => `volume grow ${set}-0/${volume} ${size}`));
  return `run ${grow}, and the same for its other VMs. If future VMs need that size too, afterwards ${replaceSetAdvice(set, '...')}`;
}

/**
 * Explains how to replace a set if the old disks do not fit the new one, so that their data must be copied while the
 * old set exists.
 */
export function copiedSetAdvice(set: string): string {
  const create = commandsText(`vm create NEW --like ${set} --count N ...`);
  const remove = commandsText(`vm delete ${set} --keep-volumes --wait`);
  return `create another set with ${create}, and copy the data between the guests, since the old disks do not fit it. Only then run ${remove}`;
}

/** Returns the command that moves one network card of a VM to a different network. Its other cards stay. */
export function moveCardCommand(vm: string, from: string, to: string): string {
  return `vm update ${vm} --remove-net ${from} --add-net ${to}`;
}

/** Explains how to move VMs to a new network with a different subnet or link. */
export function replaceNetworkAdvice(network: string): string {
  const lines = commandsText('network create NEW ...', `${moveCardCommand('VM', network, 'NEW')} --wait`);
  return `give its VMs another network with ${lines}. They keep their disks`;
}

/**
 * Explains how to recreate a network if the new one needs the subnet or the VLAN of the old one. `flags` are those that
 * must differ. Meanwhile, a spare network preserves the position and the ports of each card. The spare lacks the rules
 * of the old network, so no guest runs on it.
 */
export function recreateNetworkAdvice(network: string, flags: string): string {
  const lines = whileStoppedText(
    'VM',
    'network create SPARE --ipv4 SUBNET --vxlan auto',
    moveCardCommand('VM', network, 'SPARE'),
    `network set ${network} --hold 0`,
    `network delete ${network} --wait`,
    `network create ${network} ... ${flags}`,
    moveCardCommand('VM', 'SPARE', `${network},address=ADDRESS`),
  );
  return `create the network again with its settings and rules. Note the ADDRESS of each VM, and run ${lines}`;
}
