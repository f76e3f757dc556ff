/** An invalid state machine: the factory throws. host.test.ts expects the `throw` on line 3. */
export default () => {
  throw new Error('no table given');
};
