package cli

import (
	"bytes"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"concordat/node/client/credential"
	"concordat/node/tools/cli/cmdutil"
)

func (a *app) encryptKeyCmd() *cobra.Command {
	return &cobra.Command{
		Use:   "encrypt-key KEY COPY",
		Short: "Write a copy of a private key that needs a passphrase",
		Long: "Does what `openssl pkcs8 -topk8` does, also for a hybrid recovery key, which OpenSSL does not know. Type the passphrase\n" +
			"twice, or name --passphrase-file. COPY is never overwritten. Try it, and then put it in the place of KEY.",
		Example: "  concordat encrypt-key member_enc_privk.pem encrypted.pem",
		Args:    exactArgs(2, "the key's file, and that of its copy"),
		RunE: func(c *cobra.Command, args []string) error {
			return a.runEncryptKey(cmdutil.CredentialReader(c), args[0], args[1])
		},
	}
}

func (a *app) runEncryptKey(files credential.Reader, from, to string) error {
	key, err := files.ReadKey(from)
	if err != nil {
		return err
	}
	var answers [2][]byte // a mistyped passphrase would lose the key
	for i := range answers {
		phrases, err := files.AskPassphrases(to)
		if err != nil {
			return fmt.Errorf("the passphrase of %s: %w", to, err)
		}
		if len(phrases) != 1 || len(phrases[0]) == 0 {
			return usage("%s needs exactly one passphrase, which is not empty", to)
		}
		answers[i] = phrases[0]
	}
	if !bytes.Equal(answers[0], answers[1]) {
		return usage("the two passphrases differ: run the command again")
	}
	encrypted, err := credential.EncryptKey(key, answers[0])
	if err != nil {
		return fmt.Errorf("%s: %w", from, err)
	}
	if _, err := os.Lstat(to); err == nil {
		return usage("%s exists, and is never overwritten: name another file", to)
	}
	if err := createFile(to, encrypted, 0o600); err != nil {
		return err
	}
	return a.print(map[string]string{"file": to},
		func(w io.Writer) { fmt.Fprintf(w, "wrote %s\n", to) })
}
