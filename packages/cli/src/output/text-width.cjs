/**
 * The width of a text on a terminal, in columns. The library takes as long to load as Node does to start, and plain ASCII does not
 * need it. This file is CommonJS, because only `require` loads a module late and at once.
 */
exports.widthOf = (text) => (/^[ -~]*$/.test(text) ? text.length : require('string-width').default(text));
