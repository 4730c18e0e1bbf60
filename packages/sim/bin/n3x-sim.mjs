#!/usr/bin/env node
import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { requireNode } from '../../core/launch.mjs';

const main = new URL('../src/main.ts', import.meta.url);
requireNode('n3x-sim');
if (main.pathname.includes('/node_modules/')) {
  const strip = new URL('strip-types.mjs', import.meta.url).href;
  const args = [
    '--disable-warning=ExperimentalWarning',
    '--import',
    strip,
    fileURLToPath(main),
    ...process.argv.slice(2),
  ];
  process.exitCode = spawnSync(process.execPath, args, { stdio: 'inherit' }).status ?? 1;
} else {
  await import(main.href);
}
