#!/usr/bin/env node
import { launch } from '../../core/launch.mjs';
import { keepCodeFast } from './compiled-code.mjs';
import { keepHeapSmallWhileIdle } from './small-heap.mjs';
import { startFileThreads } from './threads.mjs';

keepHeapSmallWhileIdle();
keepCodeFast();
await startFileThreads();
await launch(new URL('../', import.meta.url), 'n3xd');
