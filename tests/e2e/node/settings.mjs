/** Returns the driver's options for one of the stage's databases. */
export function settings(resource) {
  const user = { user: 'app', database: 'bank' };
  if (resource === 'bank_m') return { ...user, host: '127.0.0.1', port: Number(process.env.STAGE_BANK_M_PORT) };
  const conninfo = process.env[`STAGE_${resource.toUpperCase()}`];
  return { ...user, host: /host='?([^' ]+)/.exec(conninfo)[1], port: Number(/port='?(\d+)/.exec(conninfo)[1]) };
}
