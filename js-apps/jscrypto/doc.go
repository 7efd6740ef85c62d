// Package jscrypto has the cryptography of the ccf.crypto object (and ccf.pemToId,
// ccf.tcbHexToPolicy) as plain Go functions. It does not use the JavaScript engine: the binding in
// js-apps/api checks argument counts and buffer types, converts values, and throws the errors of
// these functions.
//
// Conventions for the binding:
//
//   - Every error is an *Error; Kind is the JavaScript class to throw and
//     Message its exact text. Texts are those of a CCF 7 node up to the
//     words "OpenSSL error:"; a free explanation follows them.
//   - Keys that are text in JavaScript are Go strings; ArrayBuffers are []byte.
//     A key text is used whole, and no error quotes it.
//   - Algorithm objects are small structs whose string fields have the
//     property's ToString ("undefined" and "" are both simply unknown names).
//   - Randomness and the clock are arguments, so that callers own them. Key
//     generation by the standard library uses the system's generator.
//   - JWKs are JSON text (JSON.stringify of the argument in, JSON.parse of
//     the result out); a nil input stands for a value without JSON text.
//
// The function for each JavaScript call:
//
//	generateAesKey         GenerateAESKey        wrapKey               WrapKey
//	generateRsaKeyPair     GenerateRSAKeyPair    unwrapKey             UnwrapKey
//	generateEcdsaKeyPair   GenerateECDSAKeyPair  isValidX509CertBundle IsValidX509CertBundle
//	generateEddsaKeyPair   GenerateEdDSAKeyPair  isValidX509CertChain  IsValidX509CertChain
//	sign                   Sign                  pubPemToJwk … (6)     PEMToJWK(KeyForm, …)
//	verifySignature        VerifySignature       pubJwkToPem … (6)     JWKToPEM(KeyForm, …)
//	digest                 Digest                ccf.pemToId           PEMToID
//	isValidX509RootCACert  IsValidX509RootCACert ccf.tcbHexToPolicy    SplitTCB
package jscrypto
