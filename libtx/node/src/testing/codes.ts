/** Repeats libtx's table of temporary errors for the client for tests, which has no addon. A test compares the two. */
const SQLSTATES = ['08000', '08001', '08003', '08006', '25P03', '40001', '40P01', '53300', '55P03', '57P01', '57P02', '57P03', '57P05'];
const NUMBERS = [1020, 1040, 1053, 1152, 1205, 1213, 1402, 1613, 1614, 1927, 2002, 2003, 2006, 2013, 2055, 3058, 3101, 3169, 3572, 4031];

export function isListedAsTemporary(sqlstate = '', number = 0): boolean {
  return number ? NUMBERS.includes(number) : SQLSTATES.includes(sqlstate);
}
