/** Compares the packages of two systems. */

/** Outputs of a package, which Nix adds to the name of its store path. */
const OUTPUTS = /-(?:bin|data|debug|dev|devdoc|doc|getent|info|lib|libgcc|man|out|static|terminfo)$/;

/** Name and version of a package by its store path. Undefined for a file without a version, such as a unit. */
export function packageOf(path: string): { readonly name: string; readonly version: string } | undefined {
  const base = path.slice(path.lastIndexOf('/') + 1).slice(33);
  // Nix's own rule: the version follows the first dash before a character that is not a letter.
  const at = base.search(/-[^A-Za-z]/);
  if (at <= 0) return undefined;
  const version = base.slice(at + 1).replace(OUTPUTS, '');
  return /^\d/.test(version) && !base.startsWith('nixos-system-') ? { name: base.slice(0, at), version } : undefined;
}

function versions(paths: readonly string[]): Map<string, Set<string>> {
  const found = new Map<string, Set<string>>();
  for (const path of paths) {
    const one = packageOf(path);
    if (one === undefined) continue;
    const known = found.get(one.name);
    if (known === undefined) found.set(one.name, new Set([one.version]));
    else known.add(one.version);
  }
  return found;
}

function listed(all: ReadonlySet<string>): string {
  return [...all].sort().join(', ');
}

/** The packages that differ between the closures of two systems, as `name old → new`. Changed ones come first. */
export function packageChanges(before: readonly string[], after: readonly string[]): string[] {
  const old = versions(before);
  const next = versions(after);
  const changed: string[] = [];
  const added: string[] = [];
  const removed: string[] = [];
  for (const name of [...new Set([...old.keys(), ...next.keys()])].sort()) {
    const was = old.get(name);
    const is = next.get(name);
    if (was === undefined && is !== undefined) added.push(`${name} ${listed(is)} is new`);
    else if (is === undefined && was !== undefined) removed.push(`${name} ${listed(was)} is removed`);
    else if (was !== undefined && is !== undefined) {
      const before = listed(was);
      const after = listed(is);
      if (before !== after) changed.push(`${name} ${before} → ${after}`);
    }
  }
  return [...changed, ...added, ...removed];
}
