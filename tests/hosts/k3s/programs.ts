/** Finds etcd and Kubernetes. As a script, it fails with the reason if they are missing. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';

/** Where scripts/with-setup.sh puts them, within the clone. */
export const PROGRAMS = 'node_modules/.n3x-programs/kubernetes/bin';

/** The path of one program. */
export function program(name: string): string {
  return join(import.meta.dirname, '../../..', PROGRAMS, name);
}

if (import.meta.main && !existsSync(program('kube-apiserver'))) {
  console.log('etcd and Kubernetes are missing: install micromamba, and the setup fetches them');
  process.exitCode = 1;
}
