// instruction.go has the file by which an operator tells a node to found or to recover a service,
// once. The file lies in the node's folder, so it works however the node is started.

package boot

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"concordat/ledger/base/textfile"
	"concordat/ledger/chunk"
	"concordat/ledger/keys"
	"concordat/node/host/outputs"
)

// InstructionName is the name of the file, beside command.service_certificate_file.
const InstructionName = "instruction"

// Task is the first line of an instruction.
type Task string

// The tasks. A node that has done its task leaves NoTask in the file.
const (
	// Unstated stands for a folder without the file, where the configuration alone decides.
	Unstated    Task = ""
	NoTask      Task = "none"
	FoundTask   Task = "found"
	RecoverTask Task = "recover"
)

// Instruction is the content of the file.
type Instruction struct {
	Task Task
	// Previous is the certificate of the service to recover. It follows the line of RecoverTask.
	Previous *x509.Certificate
	// Attempt follows the line of FoundTask, unless it is 0. See tables.FoundingAttemptTable.
	Attempt uint64
}

// AllowsFounding reports whether a node that knows no service may found one.
func (i Instruction) AllowsFounding() bool { return i.Task == Unstated || i.Task == FoundTask }

// Encode returns the content of the file.
func (i Instruction) Encode() []byte {
	text := []byte(i.Task + "\n")
	if i.Previous != nil {
		text = append(text, keys.CertPEM(i.Previous.Raw)...)
	}
	if i.Attempt > 0 {
		text = fmt.Appendln(text, i.Attempt)
	}
	return text
}

// maxInstructionBytes is far above a line and a certificate.
const maxInstructionBytes = 64 << 10

// ParseInstruction parses the content of the file. Its errors repeat nothing of that.
func ParseInstruction(text []byte) (Instruction, error) {
	line, rest, _ := bytes.Cut(text, []byte("\n"))
	task, rest := Task(bytes.TrimSpace(line)), bytes.TrimSpace(rest)
	if (task == NoTask || task == FoundTask) && len(rest) == 0 {
		return Instruction{Task: task}, nil
	}
	if cert, err := keys.ParseCertPEM(rest); task == RecoverTask && err == nil {
		return Instruction{Task: task, Previous: cert}, nil
	}
	if attempt, err := strconv.ParseUint(string(rest), 10, 32); task == FoundTask && err == nil {
		return Instruction{Task: task, Attempt: attempt}, nil
	}
	return Instruction{}, errors.New("want the line none, the line found, or the line recover and a service's certificate")
}

// ReadInstruction reads the file in a folder. It follows no link, which could lead out of the
// folder of a measured node.
func ReadInstruction(dir string) (i Instruction, err error) {
	path := filepath.Join(dir, InstructionName)
	info, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return i, nil
	} else if err != nil {
		return i, err
	} else if !info.Mode().IsRegular() {
		return i, fmt.Errorf("%s is no plain file: replace it by one with the line none", path)
	}
	text, err := textfile.ReadBounded(path, maxInstructionBytes)
	if err != nil {
		return i, err
	}
	if i, err = ParseInstruction(text); err != nil {
		return i, fmt.Errorf("%s: %w; put the line none into it if its task is done", path, err)
	}
	return i, nil
}

// Write replaces the file in a folder.
func (i Instruction) Write(dir string) error {
	return outputs.Write(chunk.OS, filepath.Join(dir, InstructionName), i.Encode(),
		outputs.ReadableMode)
}
