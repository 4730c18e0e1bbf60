/** The sources of a released commit, for the scripts that record it. */
import { execFileSync } from 'node:child_process';
import { globSync, mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';

const ROOT = join(import.meta.dirname, '../..');

/** The commit that the script was called with. Ends the process if there is none. */
export function commitArgument(): string {
  const [, script = '', commit = ''] = process.argv;
  if (/^[0-9a-f]{7,40}$/.test(commit)) return commit;
  console.error(`usage: node tests/compatibility/${basename(script)} COMMIT`);
  process.exit(2);
}

/** Unpacks a commit from Git's history, with today's npm packages. The folder is removed when the process ends. */
export function sourcesOf(commit: string): string {
  const source = mkdtempSync(join(tmpdir(), 'n3x-sources-'));
  process.on('exit', () => rmSync(source, { recursive: true, force: true }));
  const archive = execFileSync('git', ['archive', commit, 'package.json', 'packages'], {
    cwd: ROOT,
    maxBuffer: 2 ** 30,
  });
  execFileSync('tar', ['-xC', source], { input: archive });
  const link = (target: string, path: string): void => {
    mkdirSync(dirname(join(source, path)), { recursive: true });
    symlinkSync(target, join(source, path));
  };
  for (const name of readdirSync(join(source, 'packages')))
    link(join(source, 'packages', name), `node_modules/@n3x/${name}`);
  for (const path of globSync('packages/*/node_modules/*', { cwd: ROOT })) {
    if (basename(path) !== '@n3x') link(join(ROOT, path), path);
  }
  return source;
}
