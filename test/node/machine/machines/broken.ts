/** A module that fails while it is loaded. */
export default () => {
  throw new Error('no table given');
};
