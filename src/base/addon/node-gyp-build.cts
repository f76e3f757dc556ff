/**
 * Loads the native binary with node-gyp-build. This file is CommonJS, and the call has its customary form, because Next.js
 * and Vercel recognise only that form. They then ship the binary that the call finds.
 */
const { join }: typeof import('node:path') = require('node:path');

module.exports = require('node-gyp-build')(join(__dirname, '../../../..'));
