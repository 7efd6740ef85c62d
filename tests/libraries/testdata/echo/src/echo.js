export const echo = (request) => ({
  body: request.caller?.cose?.content ?? request.body.arrayBuffer(),
});

export const header = (request) => ({ body: request.headers["x-note"] });
