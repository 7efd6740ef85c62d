package dcap

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
)

// MaxText bounds a chain or a list of revoked certificates, in bytes.
const MaxText = 512 << 10

// decodeStrictPEM reads PEM blocks of one kind. Unlike encoding/pem it skips nothing, so that no
// part of evidence can be changed unnoticed. Any line ends are accepted, and one zero at the end,
// as in C strings.
func decodeStrictPEM(text []byte, kind string, maxBlocks int) ([][]byte, error) {
	if len(text) > MaxText {
		return nil, fmt.Errorf("%d bytes of PEM, at most %d", len(text), MaxText)
	}
	var blocks [][]byte
	text = bytes.TrimSuffix(text, []byte{0})
	for rest := trimNewlines(text); len(rest) > 0; rest = trimNewlines(rest) {
		body, found := bytes.CutPrefix(rest, []byte("-----BEGIN "+kind+"-----"))
		body, after, ended := bytes.Cut(body, []byte("-----END "+kind+"-----"))
		if !found || !ended || len(blocks) == maxBlocks {
			return nil, fmt.Errorf("not 1 to %d PEM blocks %q and nothing else", maxBlocks, kind)
		}
		der, err := base64.StdEncoding.Strict().AppendDecode(nil, body) // it ignores line ends
		if err != nil {
			return nil, errors.New("a PEM block is not in base64")
		}
		blocks, rest = append(blocks, der), after
	}
	return blocks, nil
}

func trimNewlines(b []byte) []byte { return bytes.Trim(b, "\r\n") }
