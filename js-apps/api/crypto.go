package api

import (
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"io"

	"concordat/js-apps/jscrypto"
	"concordat/js-apps/runtime"
)

// wantCryptoBuffer is the engine's own text, which CCF's crypto functions pass on.
const wantCryptoBuffer = "ArrayBuffer object expected"

// Names of arguments and results of ccf.crypto.
var (
	nameCrypto     = runtime.NewName("crypto")
	nameName       = runtime.NewName("name")
	nameHash       = runtime.NewName("hash")
	nameSaltLength = runtime.NewName("saltLength")
	nameAESKeySize = runtime.NewName("aesKeySize")
	nameLabel      = runtime.NewName("label")
	namePrivateKey = runtime.NewName("privateKey")
	namePublicKey  = runtime.NewName("publicKey")
)

var cryptoFunctions = []hostFunction{
	newHostFunction("sign", 3, requireArgs(3, markImpure(cryptoSign))),
	newHostFunction("verifySignature", 4, requireArgs(4, cryptoVerify)),
	newHostFunction("pubPemToJwk", 1, pemToJWK(jscrypto.ECPublic)),
	newHostFunction("pemToJwk", 1, pemToJWK(jscrypto.ECPrivate)),
	newHostFunction("pubRsaPemToJwk", 1, pemToJWK(jscrypto.RSAPublic)),
	newHostFunction("rsaPemToJwk", 1, pemToJWK(jscrypto.RSAPrivate)),
	newHostFunction("pubEddsaPemToJwk", 1, pemToJWK(jscrypto.EdDSAPublic)),
	newHostFunction("eddsaPemToJwk", 1, pemToJWK(jscrypto.EdDSAPrivate)),
	newHostFunction("pubJwkToPem", 1, jwkToPEM(jscrypto.ECPublic)),
	newHostFunction("jwkToPem", 1, jwkToPEM(jscrypto.ECPrivate)),
	newHostFunction("pubRsaJwkToPem", 1, jwkToPEM(jscrypto.RSAPublic)),
	newHostFunction("rsaJwkToPem", 1, jwkToPEM(jscrypto.RSAPrivate)),
	newHostFunction("pubEddsaJwkToPem", 1, jwkToPEM(jscrypto.EdDSAPublic)),
	newHostFunction("eddsaJwkToPem", 1, jwkToPEM(jscrypto.EdDSAPrivate)),
	newHostFunction("generateAesKey", 1, requireArgs(1, markImpure(generateAES))),
	newHostFunction("generateRsaKeyPair", 1, requireOneOrTwoArgs(markImpure(generateRSA))),
	newHostFunction("generateEcdsaKeyPair", 1, requireArgs(1,
		markImpure(generatePair(jscrypto.GenerateECDSAKeyPair)))),
	newHostFunction("generateEddsaKeyPair", 1, requireArgs(1,
		markImpure(generatePair(jscrypto.GenerateEdDSAKeyPair)))),
	newHostFunction("wrapKey", 3, requireArgs(3, markImpure(wrapKey))),
	newHostFunction("unwrapKey", 3, requireArgs(3, unwrapKey)),
	newHostFunction("digest", 2, requireArgs(2, cryptoDigest)),
	newHostFunction("isValidX509CertBundle", 1,
		certificatePredicate(jscrypto.IsValidX509CertBundle)),
	newHostFunction("isValidX509CertChain", 2, requireArgs(2, markImpure(isValidCertChain))),
	newHostFunction("isValidX509RootCACert", 1,
		certificatePredicate(jscrypto.IsValidX509RootCACert)),
}

// requireOneOrTwoArgs refuses other numbers of arguments.
func requireOneOrTwoArgs(f runtime.HostFunc) runtime.HostFunc {
	return func(i *runtime.Isolate, this runtime.Value, args []runtime.Value) runtime.Value {
		if n := len(args); n != 1 && n != 2 {
			return i.Throw(runtime.TypeError, "Passed "+itoa(n)+" arguments, but expected 1 or 2")
		}
		return f(i, this, args)
	}
}

// toBytes returns a copy of a buffer argument; !ok means that an exception is pending. It is a copy
// because reading later arguments may run script code.
func toBytes(i *runtime.Isolate, v runtime.Value) ([]byte, bool) {
	b, ok := i.Buffer(v)
	if !ok {
		i.Throw(runtime.TypeError, wantCryptoBuffer)
		return nil, false
	}
	return append([]byte{}, b...), true
}

// textProperty returns ToString of a property.
func textProperty(i *runtime.Isolate, obj runtime.Value, name runtime.Name) (string, bool) {
	v := i.Get(obj, name)
	defer i.Free(v)
	if v.IsException() {
		return "", false
	}
	return toText(i, v)
}

// numberProperty returns a property that is a number, and 0 for any other value.
func numberProperty(i *runtime.Isolate, obj runtime.Value, name runtime.Name) (int64, bool) {
	v := i.Get(obj, name)
	defer i.Free(v)
	switch {
	case v.IsException():
		return 0, false
	case i.TypeOf(v) != "number":
		return 0, true
	}
	return i.ToInt64(v)
}

func toSignAlgorithm(i *runtime.Isolate, v runtime.Value) (alg jscrypto.SignAlgorithm, ok bool) {
	if alg.Name, ok = textProperty(i, v, nameName); !ok {
		return alg, false
	}
	if alg.Hash, ok = textProperty(i, v, nameHash); !ok {
		return alg, false
	}
	alg.SaltLength, ok = numberProperty(i, v, nameSaltLength)
	return alg, ok
}

func cryptoSign(i *runtime.Isolate, _ runtime.Value, args []runtime.Value) runtime.Value {
	in := argReader{i: i, values: args}
	alg, readKey := readArg(&in, 0, toSignAlgorithm), toPEM
	if alg.Name == "HMAC" {
		readKey = toHMACKey
	}
	key, data := readArg(&in, 1, readKey), in.readBytes(2)
	if in.failed {
		return runtime.Exception
	}
	return cryptoResultConverter(i, alg.Name)(jscrypto.Sign(rand.Reader, alg, key, data))
}

// toHMACKey returns the bytes of a text, a buffer or a view.
func toHMACKey(i *runtime.Isolate, v runtime.Value) (string, bool) {
	if v.IsString() || usesLegacyValues(i) {
		return toText(i, v)
	}
	b, ok := i.Bytes(v)
	if !ok {
		i.Throw(runtime.TypeError, "The key of an HMAC must be a string, an ArrayBuffer or a view")
	}
	return string(b), ok
}

// bufferOrThrow turns a result of package jscrypto into an ArrayBuffer or an exception.
func bufferOrThrow(i *runtime.Isolate) func([]byte, error) runtime.Value {
	return func(b []byte, err error) runtime.Value {
		if err != nil {
			return throwCrypto(i, err)
		}
		return i.NewBuffer(b)
	}
}

func cryptoVerify(i *runtime.Isolate, _ runtime.Value, args []runtime.Value) runtime.Value {
	in := argReader{i: i, values: args}
	alg, key, signature, data := readArg(&in, 0, toSignAlgorithm), in.readPEM(1), in.readBytes(2),
		in.readBytes(3)
	if in.failed {
		return runtime.Exception
	}
	valid, err := jscrypto.VerifySignature(alg, key, signature, data)
	if err != nil {
		return throwCrypto(i, err)
	}
	return runtime.Bool(valid)
}

func cryptoDigest(i *runtime.Isolate, _ runtime.Value, args []runtime.Value) runtime.Value {
	alg, ok := toText(i, args[0])
	if !ok {
		return runtime.Exception
	}
	data, ok := i.Buffer(args[1])
	if !ok {
		return i.Throw(runtime.TypeError, wantCryptoBuffer)
	}
	return bufferOrThrow(i)(jscrypto.Digest(alg, data))
}

// pemToJWK serves one of the six conversions. A kid argument is converted to a text, even if it is
// undefined.
func pemToJWK(form jscrypto.KeyForm) runtime.HostFunc {
	return requireOneOrTwoArgs(func(i *runtime.Isolate, _ runtime.Value,
		args []runtime.Value) runtime.Value {
		in := argReader{i: i, values: args}
		pem, kid := in.readPEM(0), (*string)(nil)
		if len(args) == 2 {
			text := in.readText(1)
			kid = &text
		}
		if in.failed {
			return runtime.Exception
		}
		jwk, err := jscrypto.PEMToJWK(form, pem, kid)
		if err != nil {
			return throwCrypto(i, err)
		}
		return i.ParseJSON(jwk, "<jwk>")
	})
}

// jwkToPEM serves one of the six conversions. A value without JSON gives "", like every other bad
// input.
func jwkToPEM(form jscrypto.KeyForm) runtime.HostFunc {
	return requireArgs(1, func(i *runtime.Isolate, _ runtime.Value,
		args []runtime.Value) runtime.Value {
		jwk, ok := toJSON(i, args[0])
		if !ok {
			i.DropException()
		}
		return i.String(jscrypto.JWKToPEM(form, jwk))
	})
}

// toJSON returns JSON.stringify(v), nil for a value without JSON; !ok means that an exception is
// pending.
func toJSON(i *runtime.Isolate, v runtime.Value) ([]byte, bool) {
	s := i.Stringify(v)
	defer i.Free(s)
	if s.IsException() {
		return nil, false
	}
	if !s.IsString() {
		return nil, true
	}
	return i.AppendText(nil, s)
}

func generateAES(i *runtime.Isolate, _ runtime.Value, args []runtime.Value) runtime.Value {
	bits, ok := i.ToInt32(args[0])
	if !ok {
		return runtime.Exception
	}
	noteGeneratedKey(i)
	return recordedBufferOrThrow(i)(jscrypto.GenerateAESKey(rand.Reader, int64(bits)))
}

func generateRSA(i *runtime.Isolate, _ runtime.Value, args []runtime.Value) runtime.Value {
	in := argReader{i: i, values: args}
	bits, exponent := readArg(&in, 0, (*runtime.Isolate).ToInt32), int32(0)
	if len(args) == 2 {
		exponent = readArg(&in, 1, (*runtime.Isolate).ToInt32)
	}
	if in.failed {
		return runtime.Exception
	}
	return keyPairOrThrow(i)(jscrypto.GenerateRSAKeyPair(rand.Reader, int64(bits), int64(exponent)))
}

// generatePair serves the generators that take the name of a curve.
func generatePair(generate func(io.Reader, string) (jscrypto.KeyPair, error)) runtime.HostFunc {
	return func(i *runtime.Isolate, _ runtime.Value, args []runtime.Value) runtime.Value {
		curve, ok := toText(i, args[0])
		if !ok {
			return runtime.Exception
		}
		return keyPairOrThrow(i)(generate(rand.Reader, curve))
	}
}

func keyPairOrThrow(i *runtime.Isolate) func(jscrypto.KeyPair, error) runtime.Value {
	return func(p jscrypto.KeyPair, err error) runtime.Value {
		if err != nil {
			return throwCrypto(i, err)
		}
		noteGeneratedKey(i)
		private, ok := recordOrReplay(i, []byte(p.PrivateKey))
		if !ok {
			return runtime.Exception
		}
		public, ok := recordOrReplay(i, []byte(p.PublicKey))
		if !ok {
			return runtime.Exception
		}
		object := buildObject(i)
		object.set(namePrivateKey, i.StringFromBytes(private))
		object.set(namePublicKey, i.StringFromBytes(public))
		return object.obj
	}
}

func toWrapAlgorithm(i *runtime.Isolate, v runtime.Value) (alg jscrypto.WrapAlgorithm, ok bool) {
	if alg.Name, ok = textProperty(i, v, nameName); !ok {
		return alg, false
	}
	if alg.AESKeySize, ok = numberProperty(i, v, nameAESKeySize); !ok {
		return alg, false
	}
	label := i.Get(v, nameLabel)
	defer i.Free(label)
	if label.IsException() {
		return alg, false
	}
	b, ok := i.Buffer(label)
	if ok {
		alg.Label = append([]byte{}, b...)
	} else if !label.IsUndefined() && !label.IsNull() && !usesLegacyValues(i) {
		i.Throw(runtime.TypeError, "label must be an ArrayBuffer")
		return alg, false
	}
	return alg, true
}

func wrapKey(i *runtime.Isolate, _ runtime.Value, args []runtime.Value) runtime.Value {
	in := argReader{i: i, values: args}
	key, wrapping, alg := in.readBytes(0), in.readBytes(1), readArg(&in, 2, toWrapAlgorithm)
	if in.failed {
		return runtime.Exception
	}
	return cryptoResultConverter(i, alg.Name)(jscrypto.WrapKey(rand.Reader, key, wrapping, alg))
}

func unwrapKey(i *runtime.Isolate, _ runtime.Value, args []runtime.Value) runtime.Value {
	in := argReader{i: i, values: args}
	key, wrapping, alg := in.readBytes(0), in.readBytes(1), readArg(&in, 2, toWrapAlgorithm)
	if in.failed {
		return runtime.Exception
	}
	return bufferOrThrow(i)(jscrypto.UnwrapKey(key, wrapping, alg))
}

// certificatePredicate serves the functions that validate one text with certificates.
func certificatePredicate(valid func(pem string) bool) runtime.HostFunc {
	return requireArgs(1, func(i *runtime.Isolate, _ runtime.Value,
		args []runtime.Value) runtime.Value {
		text, ok := toText(i, args[0])
		if !ok {
			return runtime.Exception
		}
		return runtime.Bool(valid(text))
	})
}

func isValidCertChain(i *runtime.Isolate, _ runtime.Value, args []runtime.Value) runtime.Value {
	in := argReader{i: i, values: args}
	chain, trusted := in.readPEM(0), in.readPEM(1)
	if in.failed {
		return runtime.Exception
	}
	return runtime.Bool(jscrypto.IsValidX509CertChain(chain, trusted, scriptTime(i)))
}

var snpFunctions = []hostFunction{
	newHostFunction("verifySnpAttestation", 4, requireArgsBetween(2, 4, markImpure(verifySNP))),
}

// Names of the result of verifySnpAttestation.
var (
	nameAttestation  = runtime.NewName("attestation")
	nameUVM          = runtime.NewName("uvm_endorsements")
	nameDID          = runtime.NewName("did")
	nameFeed         = runtime.NewName("feed")
	nameSVN          = runtime.NewName("svn")
	namePlatformInfo = runtime.NewName("platform_info")
	// The C++ code has this name, the TypeScript declarations the correct one.
	namePlatformInfoMisspelt = runtime.NewName("plaform_info")
)

// snpReportSize is the size of an attestation report.
const snpReportSize = 1184

func verifySNP(i *runtime.Isolate, _ runtime.Value, args []runtime.Value) runtime.Value {
	in := argReader{i: i, values: args}
	evidence, endorsements := in.readBytes(0), in.readBytes(1)
	var uvm []byte
	if in.isGiven(2) {
		uvm = in.readBytes(2)
	}
	var tcb *string
	if in.isGiven(3) {
		text := in.readText(3)
		tcb = &text
	}
	if in.failed {
		return runtime.Exception
	}
	if len(evidence) != snpReportSize {
		return i.Throw(runtime.RangeError,
			"Input SEV-SNP attestation report is not of expected size "+
				itoa(snpReportSize)+": "+itoa(len(evidence)))
	}
	v := owningInterpreter(i).call.host.SNP
	if v == nil {
		return i.Throw(runtime.RangeError, "SEV-SNP attestations cannot be verified here")
	}
	if timed, ok := v.(TimedSNPVerifier); ok && owningInterpreter(i).call.host.Record != nil {
		v = timed.At(scriptTime(i))
	}
	r, err := v.VerifySNP(evidence, endorsements, uvm, tcb)
	if err != nil {
		return i.Throw(runtime.RangeError, err.Error())
	}
	return snpResult(i, r)
}

func snpResult(i *runtime.Isolate, r *SNPResult) runtime.Value {
	object := buildObject(i)
	if len(r.Attestation) == snpReportSize {
		object.set(nameAttestation, snpReport(i, r.Attestation))
	}
	if r.UVM != nil {
		uvm := buildObject(i)
		uvm.set(nameDID, i.String(r.UVM.DID))
		uvm.set(nameFeed, i.String(r.UVM.Feed))
		uvm.set(nameSVN, i.String(r.UVM.SVN))
		object.set(nameUVM, uvm.obj)
	}
	return object.obj
}

// snpField is one member of the report: bytes, a number of 1, 4 or 8 bytes, or a TCB version.
type snpField struct {
	name   runtime.Name
	offset int
	size   int
	kind   snpKind
}

type snpKind uint8

const (
	snpBytes snpKind = iota
	snpNumber
	snpTCB
	snpPolicy
	snpPlatform
	snpFlags
	snpSignature
)

func newSNPField(name string, offset, size int, kind snpKind) snpField {
	return snpField{runtime.NewName(name), offset, size, kind}
}

// snpLayout is the attestation report of the SEV-SNP firmware ABI, table ATTESTATION_REPORT, in
// CCF's order.
var snpLayout = []snpField{
	newSNPField("version", 0x000, 4, snpNumber), newSNPField("guest_svn", 0x004, 4, snpNumber),
	newSNPField("policy", 0x008, 8, snpPolicy),
	newSNPField("family_id", 0x010, 16, snpBytes), newSNPField("image_id", 0x020, 16, snpBytes),
	newSNPField("vmpl", 0x030, 4, snpNumber), newSNPField("signature_algo", 0x034, 4, snpNumber),
	newSNPField("platform_version", 0x038, 8, snpTCB),
	newSNPField("platform_info", 0x040, 8, snpPlatform), newSNPField("flags", 0x048, 4, snpFlags),
	newSNPField("report_data", 0x050, 64, snpBytes),
	newSNPField("measurement", 0x090, 48, snpBytes),
	newSNPField("host_data", 0x0C0, 32, snpBytes),
	newSNPField("id_key_digest", 0x0E0, 48, snpBytes),
	newSNPField("author_key_digest", 0x110, 48, snpBytes),
	newSNPField("report_id", 0x140, 32, snpBytes), newSNPField("report_id_ma", 0x160, 32, snpBytes),
	newSNPField("reported_tcb", 0x180, 8, snpTCB),
	newSNPField("cpuid_fam_id", 0x188, 1, snpNumber),
	newSNPField("cpuid_mod_id", 0x189, 1, snpNumber),
	newSNPField("cpuid_step", 0x18A, 1, snpNumber),
	newSNPField("chip_id", 0x1A0, 64, snpBytes), newSNPField("committed_tcb", 0x1E0, 8, snpTCB),
	newSNPField("current_minor", 0x1E9, 1, snpNumber),
	newSNPField("current_build", 0x1E8, 1, snpNumber),
	newSNPField("current_major", 0x1EA, 1, snpNumber),
	newSNPField("committed_build", 0x1EC, 1, snpNumber),
	newSNPField("committed_minor", 0x1ED, 1, snpNumber),
	newSNPField("committed_major", 0x1EE, 1, snpNumber),
	newSNPField("launch_tcb", 0x1F0, 8, snpTCB), newSNPField("signature", 0x2A0, 144, snpSignature),
}

func snpReport(i *runtime.Isolate, report []byte) runtime.Value {
	object := buildObject(i)
	for _, f := range snpLayout {
		b := report[f.offset : f.offset+f.size]
		switch f.kind {
		case snpBytes:
			object.set(f.name, i.NewBuffer(b))
		case snpNumber:
			object.set(f.name, runtime.Int64(int64(littleEndianUint(b))))
		case snpPlatform:
			v := snpBits(i, littleEndianUint(b), snpPlatformBits)
			object.set(namePlatformInfoMisspelt, i.Dup(v))
			object.set(namePlatformInfo, v)
		case snpPolicy:
			object.set(f.name, snpBits(i, littleEndianUint(b), snpPolicyBits))
		case snpFlags:
			object.set(f.name, snpBits(i, littleEndianUint(b), snpFlagBits))
		case snpTCB:
			// The TypeScript declarations have an object here. CCF returns a text since it supports
			// processors with another layout.
			object.set(f.name, i.String(fmt.Sprintf("%016x", littleEndianUint(b))))
		case snpSignature:
			v := buildObject(i)
			v.set(nameSignatureR, i.NewBuffer(b[:72]))
			v.set(nameSignatureS, i.NewBuffer(b[72:]))
			object.set(f.name, v.obj)
		}
	}
	return object.obj
}

var (
	nameSignatureR = runtime.NewName("r")
	nameSignatureS = runtime.NewName("s")
)

// bitField is a run of bits of a little-endian number.
type bitField struct {
	name  runtime.Name
	shift int
	width int
}

func bitsAt(name string, shift, width int) bitField {
	return bitField{runtime.NewName(name), shift, width}
}

var (
	snpPolicyBits = []bitField{
		bitsAt("abi_minor", 0, 8), bitsAt("abi_major", 8, 8), bitsAt("smt", 16, 1),
		bitsAt("migrate_ma", 18, 1), bitsAt("debug", 19, 1), bitsAt("single_socket", 20, 1),
	}
	snpPlatformBits = []bitField{bitsAt("smt_en", 0, 1), bitsAt("tsme_en", 1, 1)}
	snpFlagBits     = []bitField{
		bitsAt("author_key_en", 0, 1), bitsAt("mask_chip_key", 1, 1), bitsAt("signing_key", 2, 3),
	}
)

func snpBits(i *runtime.Isolate, n uint64, fields []bitField) runtime.Value {
	object := buildObject(i)
	for _, f := range fields {
		object.set(f.name, runtime.Int64(int64(n>>f.shift&(1<<f.width-1))))
	}
	return object.obj
}

func littleEndianUint(b []byte) uint64 {
	var whole [8]byte
	copy(whole[:], b)
	return binary.LittleEndian.Uint64(whole[:])
}
