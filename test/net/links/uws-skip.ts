/**
 * The `skip` option of tests that need uWebSockets.js, which has binaries only for some versions of Node.js and glibc.
 * Any other reason why it does not load, such as a missing package, fails the tests.
 */
export const UWS_DOES_NOT_LOAD: string | false = await import('uWebSockets.js').then(
  () => false,
  (error: Error) => {
    if (!error.message.includes('supports only Node.js versions')) throw error;
    return `the installed uWebSockets.js has no binary for Node.js ${process.version} on this system`;
  },
);
