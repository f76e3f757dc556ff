/**
 * Loads the native binary with node-gyp-build. Next.js and Vercel scan the code to decide which files to deploy, and
 * include the binary only if they find this exact call in a CommonJS file. Do not change its form.
 */
const { join }: typeof import('node:path') = require('node:path');

module.exports = require('node-gyp-build')(join(__dirname, '../../../..'));
