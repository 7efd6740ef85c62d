package dcap

import (
	"bytes"
	"encoding/binary"
)

// Sizes of the fixed parts, in bytes.
const (
	headerSize   = 48
	enclaveSize  = 384
	td10Size     = 584 // of TDX 1.0
	td15Size     = 648 // of TDX 1.5
	p256PairSize = 64  // a point or a signature of P-256
)

// Kinds of body in a quote of version 5.
const (
	bodyEnclave = 1
	bodyTD10    = 2
	bodyTD15    = 3
	bodyTD15Ex  = 4 // with a history of the machines that may migrate this one
)

// Kinds of certification data.
const (
	certChain  = 5 // PCK chain in PEM
	certReport = 6 // report of the quoting enclave, with the kinds above inside
)

const keyP256 = 2 // the only kind of attestation key

// intelVendorID is Intel's id as the author of quoting enclaves.
var intelVendorID = []byte{
	0x93, 0x9a, 0x72, 0x33, 0xf7, 0x9c, 0x4c, 0xa9, 0x94, 0x0a, 0x0d, 0xb3, 0x95, 0x7f, 0x06, 0x07,
}

// ParseQuote reads a quote: plain, after the header that Open Enclave and EGo add, or followed by
// Open Enclave's custom claims. The result refers to b.
func ParseQuote(b []byte) (*Quote, error) {
	if len(b) > MaxQuote {
		return nil, malformedf("%d bytes, at most %d", len(b), MaxQuote)
	}
	b, err := stripOEHeader(b)
	if err != nil {
		return nil, err
	}
	q, r := &Quote{}, &fieldReader{b: b}
	if err := q.parseHeader(r); err != nil {
		return nil, err
	}
	if err := q.parseBody(r); err != nil {
		return nil, err
	}
	q.signed = b[:len(b)-len(r.b)]
	s := &fieldReader{b: r.readBytes(uint64(r.readUint32()))}
	if err := q.parseSignatures(s); err != nil {
		return nil, err
	}
	if r.failed || s.failed || len(s.b) != 0 {
		return nil, malformedf("its parts do not have the lengths they say")
	}
	return q, q.parseTrailer(r.b)
}

func (q *Quote) parseHeader(r *fieldReader) error {
	h := &fieldReader{b: r.readBytes(headerSize)}
	q.Version = h.readUint16()
	kind := h.readUint16()
	if tee := TEE(h.readUint32()); q.Version > 3 {
		q.TEE = tee // reserved in older versions
	}
	h.readBytes(4) // versions of the quoting and provisioning enclaves, or reserved
	switch from := h.readBytes(uint64(len(intelVendorID))); {
	case r.failed:
		return malformedf("%d bytes are no quote", len(r.b))
	case q.Version < 3 || q.Version > 5:
		return malformedf("version %d; 3 to 5 are known", q.Version)
	case kind != keyP256:
		return malformedf("attestation key of kind %d; only ECDSA with P-256 (%d) is known",
			kind, keyP256)
	case q.TEE != SGX && q.TEE != TDX:
		return malformedf("it is about neither SGX nor TDX")
	case !bytes.Equal(from, intelVendorID):
		return malformedf("its quoting enclave is not Intel's")
	}
	return nil
}

// parseBody reads the report. Version 5 has its kind and length; in older versions they follow from
// the header.
func (q *Quote) parseBody(r *fieldReader) error {
	size := uint64(enclaveSize)
	if q.TEE == TDX {
		size = td10Size
	}
	if q.Version == 5 {
		kind, length := r.readUint16(), r.readUint32()
		if q.TEE == TDX && kind == bodyTD15 {
			size = td15Size
		}
		if q.TEE == TDX && kind == bodyTD15Ex {
			return malformedf("other machines may have migrated this one (kind %d), which is not supported here: start it without the attribute SERVTD_EXT", kind)
		}
		known := q.TEE == SGX && kind == bodyEnclave ||
			q.TEE == TDX && (kind == bodyTD10 || kind == bodyTD15)
		if !known || uint64(length) != size {
			return malformedf("a report about %s of kind %d with %d bytes is not known",
				q.TEE, kind, length)
		}
	}
	raw := r.readBytes(size)
	if r.failed {
		return malformedf("it ends within the report")
	}
	if q.TEE == TDX {
		q.TD = parseTD(raw)
		q.ReportData = q.TD.ReportData
		return nil
	}
	enclave := parseEnclave(raw)
	q.Enclave, q.ReportData = &enclave, enclave.ReportData
	return nil
}

// parseSignatures reads the part after the report, which begins with its length. From version 4 on,
// all data about the quoting enclave is in a piece of certification data.
func (q *Quote) parseSignatures(r *fieldReader) error {
	q.signature, q.attestationKey = r.readBytes(p256PairSize), r.readBytes(p256PairSize)
	if q.Version > 3 {
		kind, size := r.readUint16(), r.readUint32()
		if kind != certReport || uint64(size) != uint64(len(r.b)) {
			return malformedf("certification data of kind %d with %d bytes, not the quoting enclave's report", kind, size)
		}
	}
	q.qeReport, q.qeSignature = r.readBytes(enclaveSize), r.readBytes(p256PairSize)
	q.qeAuthData = r.readBytes(uint64(r.readUint16()))
	kind := r.readUint16()
	q.Chain = r.readBytes(uint64(r.readUint32()))
	if r.failed {
		return malformedf("it ends within the signatures")
	}
	if kind != certChain {
		return malformedf("it does not carry the certificates of the processor's key (kind %d, not %d): set up the quote provider with a certificate cache (PCCS)", kind, certChain)
	}
	q.QE = parseEnclave(q.qeReport)
	return nil
}

// fieldReader takes fields off the front. After the first missing field it has failed, and all
// further fields are zero.
type fieldReader struct {
	b      []byte
	failed bool
}

func (r *fieldReader) readBytes(n uint64) []byte {
	if r.failed || n > uint64(len(r.b)) {
		r.failed = true
		return nil
	}
	out := r.b[:n:n]
	r.b = r.b[n:]
	return out
}

func (r *fieldReader) readUint16() uint16 {
	if f := r.readBytes(2); f != nil {
		return binary.LittleEndian.Uint16(f)
	}
	return 0
}

func (r *fieldReader) readUint32() uint32 {
	if f := r.readBytes(4); f != nil {
		return binary.LittleEndian.Uint32(f)
	}
	return 0
}
