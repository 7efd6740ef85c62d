export function echo(request) {
  return { body: { now: concordat.now(), ...request.body.json() } };
}

export function evaluate(request) {
  try {
    return { body: { value: Function(`return ${request.body.text()}`)() } };
  } catch (error) {
    return { body: { value: String(error) } };
  }
}
