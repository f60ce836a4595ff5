// ESLint's recommended rules. Browser tests run in Node and send functions to a page, so they see the globals of both.
const js = require('@eslint/js');
const globals = require('globals');

module.exports = [
  js.configs.recommended,
  { files: ['src/**'], languageOptions: { globals: globals.browser } },
  { files: ['tests/**'], languageOptions: { globals: { ...globals.node, ...globals.browser } } },
  { files: ['.ci/**'], languageOptions: { globals: globals.node } },
];
