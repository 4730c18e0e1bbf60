/** Starts the page. */
import { h, render } from 'preact';

render(h('h1', null, 'n3x'), document.body);
