import { runWith } from './runs.ts';

await runWith(10, 'views');
