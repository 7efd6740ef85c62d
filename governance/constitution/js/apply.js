// Carries an accepted proposal out. An exception here undoes everything, the
// deciding ballot included.
export function apply(proposal, proposalId) {
  const { actions: steps } = JSON.parse(proposal);
  // A number has 53 bits. In arguments that are only stored, longer integers stay as they are
  // written.
  if (/[:,[]\s*-?\d{16}/.test(proposal)) {
    const exact = (_, value, context) => (/^-?\d{16,}$/.test(context?.source) && !Number.isSafeInteger(value) ? JSON.rawJSON(context.source) : value);
    JSON.parse(proposal, exact).actions.forEach(({ args }, i) => {
      for (const name of ["user_data", "member_data", "node_data", "bundle"]) {
        if (args?.[name] !== undefined) {
          steps[i].args[name] = args[name];
        }
      }
    });
  }
  for (const { name, args } of steps) {
    actions.get(name).apply(args, proposalId);
  }
}
