// Package jwks keeps the signing keys of token issuers up to date. It covers each issuer that
// members voted in with auto_refresh: it fetches the issuer's OpenID document and the key set
// (JWKS) that the document names, and stores the changes.
//
// Only the primary fetches: when it is elected, after each committed change of the issuers or of
// the bundles of CA certificates, and every jwt.key_refresh_interval. It also refreshes a single
// issuer, at most once a minute, when any node gets a token under a key that the service does not
// have.
//
// Trust in an issuer rests on the CA bundle that members voted for it. Requests use HTTPS only,
// trust that bundle alone, follow no redirections or proxies, and are bounded in time and size. The
// result is stored only if the issuer's row and its bundle did not change in the meantime.
//
// Goroutines: Run is one, owned by the node. A round adds one that waits for the loss of
// leadership, and at most maxParallel that fetch. All of them end before the round does.
package jwks
