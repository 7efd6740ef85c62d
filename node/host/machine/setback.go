// setback.go carries what a node with command.type Auto has learnt to the node of the next boot.
// The host can change the file, and so delay the node, as it can anyway.

package machine

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"concordat/ledger/base/escape"
	"concordat/ledger/base/textfile"
	"concordat/ledger/chunk"
	"concordat/node/cluster/boot"
	"concordat/node/host/outputs"
)

const (
	setbackFile    = "setback.json"
	maxSetbackSize = 64 << 10
	maxReasonSize  = 2 << 10
)

// StoreSetback writes a setback into the node's folder.
func StoreSetback(dir string, s boot.Setback) error {
	text, err := json.Marshal(printable(s))
	if err != nil {
		return err
	}
	return outputs.Write(chunk.OS, filepath.Join(dir, setbackFile), text, outputs.ReadableMode)
}

// TakeSetback reads and removes it, so that a restart by the operator begins without one. A damaged
// file is as none.
func TakeSetback(dir string) (boot.Setback, error) {
	name := filepath.Join(dir, setbackFile)
	text, _ := textfile.ReadBounded(name, maxSetbackSize)
	if err := os.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return boot.Setback{}, fmt.Errorf("the data disk: %w: %s", err, remedyCheck)
	}
	return parseSetback(text), nil
}

func parseSetback(text []byte) (s boot.Setback) {
	if json.Unmarshal(text, &s) != nil {
		return boot.Setback{}
	}
	return printable(s)
}

// printable bounds and escapes the texts, which the node logs and shows to others.
func printable(s boot.Setback) boot.Setback {
	for _, text := range []*string{&s.Failure, &s.Refusal.Reason, &s.Refusal.Service} {
		*text = escape.Truncate(escape.Line(*text), maxReasonSize)
	}
	return s
}
