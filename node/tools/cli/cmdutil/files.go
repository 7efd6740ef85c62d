package cmdutil

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"concordat/ledger/base/textfile"
	"concordat/node/client/credential"
)

// maxInputBytes bounds a member's input file. The service's own limit is lower.
const maxInputBytes = 64 << 20

// ReadInput reads a file, or standard input for -, without any change.
func (a *App) ReadInput(path string) ([]byte, error) { return a.ReadAtMost(path, maxInputBytes) }

// ReadAtMost is like ReadInput with another limit.
func (a *App) ReadAtMost(path string, limit int) ([]byte, error) {
	if path == "-" {
		return textfile.ReadAllBounded(a.In, "standard input", limit)
	}
	return textfile.ReadBounded(path, limit)
}

// ReadText is like ReadInput for a text, which it returns in UTF-8.
func (a *App) ReadText(path string) ([]byte, error) { return a.readDecoded(path, textfile.Decode) }

// ReadJSON is like ReadInput for a JSON document. Plain UTF-8 comes back byte for byte.
func (a *App) ReadJSON(path string) ([]byte, error) {
	return a.readDecoded(path, textfile.DecodeJSON)
}

func (a *App) readDecoded(path string, decode func([]byte) ([]byte, error)) ([]byte, error) {
	b, err := a.ReadInput(path)
	if err != nil {
		return nil, err
	}
	text, err := decode(b)
	if err != nil {
		return nil, Usagef("%s: %w", path, err)
	}
	return text, nil
}

// passphraseFlag is the name of a flag that all commands have.
const passphraseFlag = "passphrase-file"

// AddPassphraseFlag declares the flag for all commands below c.
func AddPassphraseFlag(c *cobra.Command) {
	c.PersistentFlags().String(passphraseFlag,
		"", "file with the passphrase of an encrypted private key, or with several, one a line; without it the terminal asks")
}

// CredentialReader returns the reader for the certificates and private keys that a command's flags
// name.
func CredentialReader(c *cobra.Command) credential.Reader {
	return credential.Reader{AskPassphrases: func(file string) ([][]byte, error) {
		if f := c.Flag(passphraseFlag); f != nil && f.Value.String() != "" {
			return readPassphraseFile(f.Value.String())
		}
		return promptPassphrase(c.ErrOrStderr(), file, c.InOrStdin(), c.ErrOrStderr())
	}}
}

// Limits for a file with passphrases. Trying one takes a while, on purpose.
const (
	maxPassphrases         = 16
	maxPassphraseFileBytes = 64 << 10
)

func readPassphraseFile(name string) (phrases [][]byte, err error) {
	b, err := textfile.ReadBounded(name, maxPassphraseFileBytes)
	if err != nil {
		return nil, err
	}
	// Other bytes count as they are, for stored data: a key may be encrypted under any bytes.
	if text, err := textfile.Decode(b); err == nil {
		b = text
	} else if errors.Is(err, textfile.ErrNoMark) {
		return nil, fmt.Errorf("--%s: %s: %w", passphraseFlag, name, err)
	}
	for line := range bytes.Lines(b) {
		if line = bytes.TrimRight(line, "\r\n"); len(line) > 0 {
			phrases = append(phrases, line)
		}
	}
	if n := len(phrases); n == 0 || n > maxPassphrases {
		return nil, fmt.Errorf("--%s: %s has %d lines with a passphrase: want 1 to %d",
			passphraseFlag, name, n, maxPassphrases)
	}
	return phrases, nil
}

// errNoTerminal: a passphrase is needed, and there is no terminal to ask for it.
var errNoTerminal = errors.New(
	"there is no terminal to ask for it: name a file that holds it with --" +
		passphraseFlag)

// promptPassphrase reads a passphrase, without echo, from the first of the streams that is a
// terminal. Standard input may be a pipe while errors still go to a terminal.
func promptPassphrase(w io.Writer, file string, streams ...any) ([][]byte, error) {
	for _, stream := range streams {
		fd, ok := terminalFD(stream)
		if !ok {
			continue
		}
		fmt.Fprintf(w, "Passphrase of %s: ", file)
		phrase, err := term.ReadPassword(fd)
		fmt.Fprintln(w)
		return [][]byte{phrase}, err
	}
	return nil, errNoTerminal
}
