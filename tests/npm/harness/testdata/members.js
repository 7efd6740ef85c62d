// An endpoint that lists the members of values in the engine, with the typeof of each.

const roots = [null, Object.prototype, Function.prototype];

function listMembers(value) {
  const members = {};
  for (let owner = value; owner != null; owner = Object.getPrototypeOf(owner)) {
    if (owner !== value && roots.includes(owner)) break;
    for (const name of Object.getOwnPropertyNames(owner)) {
      try {
        members[name] = typeof value[name];
      } catch {
        members[name] = "accessor"; // of a prototype
      }
    }
  }
  return members;
}

export function members(request) {
  const evaluate = (path) => new Function("request", `try { return ${path} } catch {}`)(request);
  return { body: request.body.json().map((path) => listMembers(evaluate(path))) };
}
