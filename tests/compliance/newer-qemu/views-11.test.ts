import { runWith } from './runs.ts';

await runWith(11, 'views');
