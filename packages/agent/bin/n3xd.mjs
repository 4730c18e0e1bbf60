#!/usr/bin/env node
import { launch } from '../../core/launch.mjs';
import { startFileThreads } from './threads.mjs';
import { setV8Flags } from './v8-flags.mjs';

setV8Flags();
await startFileThreads();
await launch(new URL('../', import.meta.url), 'n3xd');
