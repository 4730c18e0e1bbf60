/** Compares the packages of two systems. */

/** Outputs of a package, which Nix adds to the name of its store path. */
const OUTPUTS = /-(?:bin|data|debug|dev|devdoc|doc|getent|info|lib|libgcc|man|out|static|terminfo)$/;

/** Name and version of a package by its store path. Undefined for a file without a version, such as a unit. */
export function packageOf(path: string): { readonly name: string; readonly version: string } | undefined {
  // Drop the hash, which has 32 characters, and its dash.
  const base = path.slice(path.lastIndexOf('/') + 1).slice(33);
  // Nix's own rule: the version follows the first dash before a character that is not a letter.
  const at = base.search(/-[^A-Za-z]/);
  if (at <= 0) return undefined;
  const version = base.slice(at + 1).replace(OUTPUTS, '');
  return /^\d/.test(version) && !base.startsWith('nixos-system-') ? { name: base.slice(0, at), version } : undefined;
}

function versionsByName(paths: readonly string[]): Map<string, Set<string>> {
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

function joinSorted(all: ReadonlySet<string>): string {
  return [...all].sort().join(', ');
}

/** The packages that differ between the closures of two systems, as `name old → new`. Changed ones come first. */
export function packageChanges(before: readonly string[], after: readonly string[]): string[] {
  const old = versionsByName(before);
  const next = versionsByName(after);
  const changed: string[] = [];
  const added: string[] = [];
  const removed: string[] = [];
  for (const name of [...new Set([...old.keys(), ...next.keys()])].sort()) {
    const oldVersions = old.get(name);
    const newVersions = next.get(name);
    if (oldVersions === undefined && newVersions !== undefined) added.push(`${name} ${joinSorted(newVersions)} is new`);
    else if (newVersions === undefined && oldVersions !== undefined)
      removed.push(`${name} ${joinSorted(oldVersions)} is removed`);
    else if (oldVersions !== undefined && newVersions !== undefined) {
      const before = joinSorted(oldVersions);
      const after = joinSorted(newVersions);
      if (before !== after) changed.push(`${name} ${before} → ${after}`);
    }
  }
  return [...changed, ...added, ...removed];
}
