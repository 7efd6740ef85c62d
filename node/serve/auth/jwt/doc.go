// Package jwt checks bearer tokens as CCF 7 does: it gives the same failures as 401, 400 or 500,
// and the exact texts that clients compare (docs/spec/http.md, Who asks).
//
// The check is pure. It takes the authorization header's value, the key tables and the time, and
// returns an Identity or a *Failure. golang-jwt verifies the signatures. Its claim checks are not
// used, because CCF's differ: no leeway, nbf optional, several keys per kid, issuer constraints
// instead of an expected issuer, and an algorithm that follows the key, not the header.
package jwt
