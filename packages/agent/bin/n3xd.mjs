#!/usr/bin/env node
import { launch, requireNode } from '../../core/launch.mjs';
import { startFileThreads } from './threads.mjs';
import { setV8Flags } from './v8-flags.mjs';

requireNode('n3xd');
setV8Flags();
await startFileThreads();
await launch(new URL('../', import.meta.url), 'n3xd');
