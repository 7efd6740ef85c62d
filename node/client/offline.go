package client

import (
	"bytes"
	"errors"
	"fmt"

	"concordat/ledger"
	"concordat/ledger/answer"
	"concordat/ledger/cosign"
	"concordat/ledger/proof"
	"concordat/ledger/receipt"
)

// Expect has the demands of Verify. Fields that are zero demand nothing.
type Expect struct {
	TxID ledger.TxID
	// Claims are those whose digest the application set.
	Claims []byte
	// App is the digest of the JavaScript application that members deployed.
	App string
	// Majority and Quantum demand co-signatures: by a majority of the nodes that Anchors name, and
	// by the service's ML-DSA key. Anchors alone demand the majority.
	Majority, Quantum bool
	// Anchors is the answer of a node that you trust to GET /node/service/anchors.
	Anchors []byte
	// Receipt takes the place of a proof's own: a co-signed one, or one from after a recovery.
	Receipt []byte
}

func (e *Expect) options() (o receipt.Options, err error) {
	o = receipt.Options{TxID: e.TxID, Claims: e.Claims, Majority: e.Majority, Quantum: e.Quantum}
	if e.Anchors == nil && !e.Majority && !e.Quantum {
		return o, nil
	}
	o.Majority = e.Majority || !e.Quantum
	if o.Anchors, err = cosign.ParseAnchors(e.Anchors); err != nil {
		return o, fmt.Errorf("the anchors of co-signatures: %w", err)
	}
	return o, nil
}

// Verified is what a proof shows. Of a bare receipt there is only the transaction.
type Verified struct {
	TxID ledger.TxID
	// Claims name application, caller, method, target and status: compare them with your own.
	// The proof of an event has Claims.Event instead of the last four, and its value in Response.
	Claims *answer.Claims
	// Request and Response are the bodies. A signed request has zeros for its signature.
	Request, Response []byte
	// Unsigned lists what the caller did not sign, out of "method", "target" and "body".
	Unsigned []string
}

// errPin refuses a pin in the place of a certificate, since its code would stay unchecked.
var errPin = errors.New("this is a pin, and package client cannot check its code: use package attested, or give ca_cert.pem to trust any code that members admit")

// isPin reports whether a trusted file is JSON, as a pin is and no certificate.
func isPin(trusted []byte) bool {
	return bytes.HasPrefix(bytes.TrimLeft(trusted, "\ufeff \t\r\n"), []byte("{"))
}

// Verify checks a proof, or the receipt of a transaction, offline. trusted is the content of
// ca_cert.pem, of service_cert.pem, or of a file with several of these. A pin is refused. Errors
// about the file are receipt.ErrInvalid or receipt.ErrMalformed.
func Verify(file, trusted []byte, want Expect) (*Verified, error) {
	return (&Verifier{trusted: trusted}).Verify(file, want)
}

// Verifier is Verify for a program that checks many proofs. It verifies the certificates of each
// node once, and each signature that several transactions share. It is safe for concurrent use.
type Verifier struct {
	trusted []byte
	memory  *receipt.Memory // nil remembers nothing
}

// NewVerifier takes what Verify takes as trusted.
func NewVerifier(trusted []byte) *Verifier {
	return &Verifier{bytes.Clone(trusted), new(receipt.Memory)}
}

// Verify is the function Verify.
func (by *Verifier) Verify(file []byte, want Expect) (*Verified, error) {
	if isPin(by.trusted) {
		return nil, errPin
	}
	o, err := want.options()
	if err != nil {
		return nil, err
	}
	o.Memory = by.memory
	var v *Verified
	switch {
	case proof.Resembles(file):
		v, err = verifyProof(file, want.Receipt, by.trusted, o)
	case want.Receipt != nil:
		err = fmt.Errorf("%w: it is no proof, so verify the other receipt by itself", receipt.ErrInvalid)
	default:
		v, err = verifyReceipt(file, by.trusted, o)
	}
	if err != nil {
		return nil, err
	}
	if want.App != "" && !v.isAnswerOf(want.App) {
		return nil, fmt.Errorf("%w: it proves no answer of app %.64q", receipt.ErrInvalid, want.App)
	}
	return v, nil
}

func (v *Verified) isAnswerOf(app string) bool {
	return v.Claims != nil && v.Claims.App.Kind == answer.KindVoted && v.Claims.App.Digest == app
}

func verifyProof(file, otherReceipt, cert []byte, o receipt.Options) (*Verified, error) {
	p, err := proof.Parse(file)
	if err != nil {
		return nil, err
	}
	if otherReceipt != nil {
		p.Receipt = otherReceipt
		if r, err := receipt.Parse(otherReceipt); err == nil {
			p.Receipt = r.Marshal() // as a node writes it, without a saved line end
		}
	}
	v, err := p.Verify(cert, o)
	if err != nil {
		return nil, err
	}
	return &Verified{v.Receipt.TxID, v.Answer, p.Request, p.Response, p.Unsigned(v.Answer)}, nil
}

func verifyReceipt(file, cert []byte, o receipt.Options) (*Verified, error) {
	v, err := receipt.Verify(file, cert, o)
	switch {
	case err != nil:
		return nil, err
	case v.Proves != receipt.ProvesTransaction:
		return nil, fmt.Errorf("%w: it names no transaction", receipt.ErrInvalid)
	case !proof.IsBareReceipt(file) && (o.Anchors == nil || !proof.IsCosignedReceipt(file)):
		return nil, fmt.Errorf("%w: it is no bare receipt of a node: use receipt.Verify",
			receipt.ErrMalformed)
	}
	return &Verified{TxID: v.TxID}, nil
}
