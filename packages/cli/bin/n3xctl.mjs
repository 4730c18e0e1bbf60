#!/usr/bin/env node
import { launch, requireNode } from '../../core/launch.mjs';

requireNode('n3xctl');
await launch(new URL('../', import.meta.url), 'n3xctl');
