package cmdutil

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"time"

	"github.com/spf13/cobra"

	"concordat/node/client"
)

// SignerFlags names the member who signs, and where the key is.
type SignerFlags struct {
	MemberCert, MemberKey string
	// Program signs with a key in a vault. It reads the digest as JSON from its standard input, and
	// writes the signature. No part of either is an argument, which other users could see.
	Program string
}

// AddFlags declares the flags.
func (s *SignerFlags) AddFlags(c *cobra.Command) {
	c.Flags().StringVar(&s.MemberCert, "member-cert", "", "certificate of the member who signs")
	c.Flags().StringVar(&s.MemberKey, "member-key", "", "private key of the member who signs")
	c.Flags().StringVar(&s.Program, "signer", "",
		"instead of --member-key: program that signs with a key in a vault. It reads what --prepare prints, and writes what --signature takes")
}

// IsManual reports whether a person has to bring each signature.
func (s *SignerFlags) IsManual() bool { return s.MemberKey == "" && s.Program == "" }

// LoadMember returns the signing member.
func (s *SignerFlags) LoadMember(from *ServiceFlags) (*client.Member, error) {
	switch {
	case s.MemberKey != "" && s.Program != "":
		return nil,
			Usagef("--member-key and --signer exclude each other: name one source of the key")
	case s.MemberKey != "":
		m, err := from.LoadMember(s.MemberCert, s.MemberKey)
		if err != nil && s.IsKeyAbsent() {
			err = fmt.Errorf("%w: %w", err, ErrNoVotingKey)
		}
		return m, err
	}
	cert, err := from.Credentials.ReadCert(s.MemberCert)
	if err != nil {
		return nil, fmt.Errorf("member certificate: %w", err)
	}
	if s.Program == "" {
		return client.VaultMember(cert, nil)
	}
	sign, err := NewProgramSigner(s.Program)
	if err != nil {
		return nil, err
	}
	return client.VaultMember(cert, sign)
}

// Connect makes a client that shows the certificate, for requests that the connection
// authenticates. role is for errors.
func (s *SignerFlags) Connect(ctx context.Context, to *ServiceFlags,
	role string) (*client.Client, error) {
	switch {
	case s.Program == "":
		return to.ConnectAs(role, s.MemberCert, s.MemberKey)
	case s.MemberKey != "" || s.MemberCert == "":
		return nil, Usagef("--signer needs the certificate of the %s, and no file of a key", role)
	}
	cert, err := to.Credentials.ReadCert(s.MemberCert)
	if err != nil {
		return nil, fmt.Errorf("%s certificate: %w", role, err)
	}
	sign, err := NewProgramSigner(s.Program)
	if err != nil {
		return nil, err
	}
	if to.Identity, err = client.VaultIdentity(ctx, cert, sign); err != nil {
		return nil, fmt.Errorf("%s certificate: %w", role, err)
	}
	return to.Connect()
}

// NewProgramSigner returns the signer that runs a program.
func NewProgramSigner(name string) (client.Signer, error) {
	path, err := exec.LookPath(name)
	if err != nil {
		return nil, Usagef("--signer %s: there is no such program. One with arguments needs a script",
			name)
	}
	return signerProgram(path).sign, nil
}

// signerProgram is the path of a program that signs.
type signerProgram string

const (
	// maxSignatureBytes bounds the output of a signer program.
	maxSignatureBytes = 1 << 16
	// signerWaitDelay is how long a killed program may hold its pipes open.
	signerWaitDelay = 5 * time.Second
)

// sign runs the program. It may ask the person for a PIN at the terminal, so it has no timeout.
func (p signerProgram) sign(ctx context.Context, s *client.ToSign) ([]byte, error) {
	text, err := json.Marshal(s)
	if err != nil {
		return nil, err
	}
	var output boundedBuffer
	c := exec.CommandContext(ctx, string(p))
	c.Stdin, c.Stdout, c.Stderr = bytes.NewReader(append(text, '\n')), &output, os.Stderr
	if _, isTerminal := terminalFD(os.Stderr); !isTerminal {
		c.Stderr = log.Writer() // which never waits after DetachLog
	}
	c.WaitDelay = signerWaitDelay
	// A program whose output is refused may die of the closed pipe. That is not the cause.
	if err := c.Run(); err != nil {
		err = cmp.Or(output.err, err)
		return nil, fmt.Errorf("--signer %s: %w. Nothing was sent", string(p), err)
	}
	return output.text, nil
}

// boundedBuffer collects the output of a signer program, up to maxSignatureBytes.
type boundedBuffer struct {
	text []byte
	err  error
}

var errLongSignature = errors.New("its answer is too long for a signature")

func (b *boundedBuffer) Write(p []byte) (int, error) {
	if len(b.text)+len(p) > maxSignatureBytes {
		b.err = errLongSignature
		return 0, b.err
	}
	b.text = append(b.text, p...)
	return len(p), nil
}
