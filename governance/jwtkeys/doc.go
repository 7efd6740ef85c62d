// Package jwtkeys manages the signing keys of JWT issuers: the three table layouts in which they
// may be stored, the look-up of the keys for a token's kid, and the import of a JSON Web Key Set as
// in governance. It is pure: it reads tables through a small interface, and returns changes as
// values.
//
// governance applies the changes of Import and Remove (for ccf.setJwtPublicSigningKeys and
// ccf.removeJwtPublicSigningKeys, and for the automatic refresh). node/serve/auth/jwt checks tokens
// with Lookup. In node/serve/auth/jwks the key sets that issuers publish go through FilterUsable
// first. For members the constitution does the same: Import runs again in audits, with old
// proposals.
package jwtkeys
