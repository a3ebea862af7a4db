/** Loads the addon, which contains the client library. */
export function loadAddon(): unknown {
  return require('./assent.node');
}
