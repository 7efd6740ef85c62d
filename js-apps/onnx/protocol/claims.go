package protocol

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"concordat/js-apps/onnx"
	"concordat/js-apps/onnx/tensor"
	"concordat/ledger/base/jsondoc"
)

// ClaimsVersion names the form of the claims and of the digests in them.
const ClaimsVersion = "concordat-inference/1"

// Salt keeps readers of the ledger from testing guesses of an input against a claims digest.
type Salt [16]byte

// Claims say which model computed which output from which input. Digests and salt are in hex.
type Claims struct {
	Model    string `json:"model"`
	Executor string `json:"executor"`
	Input    string `json:"input"`
	Output   string `json:"output"`
	Salt     string `json:"salt"`
}

// NewClaims returns the claims of a run by the newest executor.
func NewClaims(model, input, output string, salt Salt) Claims {
	return Claims{model, onnx.Version, input, output, hex.EncodeToString(salt[:])}
}

// String returns the text that a receipt proves. Package receipt knows it by its beginning.
func (c Claims) String() string {
	b := append(make([]byte, 0, 384), `{"version":"`+ClaimsVersion+`","model":`...)
	b = append(jsondoc.AppendString(b, c.Model), `,"executor":`...)
	b = append(jsondoc.AppendString(b, c.Executor), `,"input":`...)
	b = append(jsondoc.AppendString(b, c.Input), `,"output":`...)
	b = append(jsondoc.AppendString(b, c.Output), `,"salt":`...)
	return string(append(jsondoc.AppendString(b, c.Salt), '}'))
}

// ParseClaims reads claims. It takes only the one text that String makes of them.
func ParseClaims(text string) (c Claims, err error) {
	if json.Unmarshal([]byte(text), &c) != nil || c.String() != text {
		return c, errors.New(`want the parameter "claims" as the service wrote it, of version ` +
			ClaimsVersion)
	}
	return c, nil
}

// Digest returns the digest of tensors in hex. It is the same whether they came as JSON or binary.
func (ts Tensors) Digest() string {
	h, head := sha256.New(), make([]byte, 0, 128)
	number := func(n int) { head = binary.LittleEndian.AppendUint64(head, uint64(n)) }
	text := func(s string) { number(len(s)); head = append(head, s...) }
	for _, name := range ts.Names() {
		t := canonicalizeNaNs(ts[name])
		data := encodeBinary(t)
		text(name)
		text(Datatype(t.Type()))
		number(t.Rank())
		for _, size := range t.Shape() {
			number(size)
		}
		number(len(data))
		h.Write(head)
		h.Write(data)
		head = head[:0]
	}
	return hex.EncodeToString(h.Sum(nil))
}

// canonicalizeNaNs returns a tensor whose NaNs all have the same bits, since JSON carries none of
// them.
func canonicalizeNaNs(t *tensor.Tensor) *tensor.Tensor {
	switch t.Type() {
	case tensor.Float32:
		return replaceNaN[uint32](t, 0x7f80_0000, 0x7fc0_0000)
	case tensor.Float64:
		return replaceNaN[uint64](t, 0x7ff0_0000_0000_0000, 0x7ff8_0000_0000_0000)
	}
	return t
}

func replaceNaN[T uint32 | uint64](t *tensor.Tensor, infinity, nan T) *tensor.Tensor {
	other := func(v T) bool { return v<<1 > infinity<<1 && v != nan } // the shift drops the sign
	if !slices.ContainsFunc(tensor.Bits[T](t), other) {
		return t
	}
	t = t.Clone()
	values := tensor.Bits[T](t)
	for i, v := range values {
		if other(v) {
			values[i] = nan
		}
	}
	return t
}

// ErrFalseClaims is the kind of claims that do not hold.
var ErrFalseClaims = errors.New("the claims do not hold")

func falseClaimsError(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrFalseClaims, fmt.Sprintf(format, args...))
}

// CheckCovers checks that the claims are about this request and answer. It computes nothing.
func (c Claims) CheckCovers(r *Request, a *Answer) error {
	if a.Version != c.Model {
		return falseClaimsError("the answer names another model than its claims")
	}
	if a.Outputs.Digest() != c.Output {
		return falseClaimsError("the outputs of the answer are not those of its claims")
	}
	return c.checkInputs(r)
}

func (c Claims) checkInputs(r *Request) error {
	if r.Inputs.Digest() != c.Input {
		return falseClaimsError("the inputs of the request are not those of the claims")
	}
	return nil
}

// Replay checks the claims by computing again. run answers the request with the model of this
// digest and the executor of the claims. It is called only if all else fits.
func (c Claims) Replay(model string, r *Request, run func() (Tensors, error)) error {
	if c.Model != model {
		return falseClaimsError("they name the model %s, and this is %s", quoteName(c.Model),
			quoteName(model))
	}
	if !onnx.Supports(c.Executor) {
		return fmt.Errorf("the claims name the executor %s, and this program has %s: use a newer one",
			quoteName(c.Executor), onnx.Version)
	}
	if err := c.checkInputs(r); err != nil {
		return err
	}
	outputs, err := run()
	if err == nil && outputs.Digest() != c.Output {
		return falseClaimsError("the model computes other outputs, or the request names others")
	}
	return err
}

// Verdict is the answer of a node that was asked to verify claims.
type Verdict struct {
	Verified bool   `json:"verified"`
	Reason   string `json:"reason,omitempty"` // why not
}
