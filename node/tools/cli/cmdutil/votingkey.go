// votingkey.go is for machines from which the member's voting key was taken.

package cmdutil

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"sync"

	"github.com/spf13/cobra"

	"concordat/node/client"
)

// ErrNoVotingKey ends the error about a member's key whose file is missing.
var ErrNoVotingKey = errors.New("this takes the member's voting key, so run it where that is, or name it with --member-key or --signer")

// IsKeyAbsent reports whether the flags name a key or a signer that this machine does not have.
func (s *SignerFlags) IsKeyAbsent() bool {
	if s.Program != "" {
		_, err := exec.LookPath(s.Program)
		return err != nil
	}
	_, err := os.Stat(s.MemberKey)
	return s.MemberKey != "" && errors.Is(err, fs.ErrNotExist)
}

// ForgetAbsentKey leaves only the certificate in the flags, if a profile has named a key that this
// machine does not have. A key that the user names must be there. It reports whether it did.
func (s *SignerFlags) ForgetAbsentKey(c *cobra.Command) bool {
	if namesKey(c) || !s.IsKeyAbsent() {
		return false
	}
	s.MemberKey, s.Program = "", ""
	return true
}

// DeferKey takes a profile's key out of the flags, and returns a function that reads it at its
// first call, without asking a person. It returns nil if the flags have no such key.
func (s *SignerFlags) DeferKey(c *cobra.Command) func() (*client.Member, error) {
	if namesKey(c) || s.MemberKey == "" {
		return nil
	}
	deferred, from := *s, &ServiceFlags{}
	if c.Flags().Changed(passphraseFlag) {
		from.Credentials = CredentialReader(c)
	}
	s.MemberKey = ""
	return sync.OnceValues(func() (*client.Member, error) { return deferred.LoadMember(from) })
}

func namesKey(c *cobra.Command) bool {
	return c.Flags().Changed("member-key") || c.Flags().Changed("signer")
}

// LoadMemberIfNeeded is LoadMember for a command that may have nothing to sign. An absent key is an
// error only at the first signature.
func (s *SignerFlags) LoadMemberIfNeeded(from *ServiceFlags) (*client.Member, error) {
	m, errKey := s.LoadMember(from)
	if errKey == nil || !s.IsKeyAbsent() {
		return m, errKey
	}
	cert, err := from.Credentials.ReadCert(s.MemberCert)
	if err != nil {
		return nil, fmt.Errorf("member certificate: %w", err)
	}
	return client.VaultMember(cert, func(context.Context, *client.ToSign) ([]byte, error) {
		return nil, errKey
	})
}
